package import Encryption
import Homeserver
package import KeyValue
import MatrixModel
import Partitions
package import Primitives
import Raft
import Synchronization

/// This node's copy of the cluster's ring on its disk.
package struct RingStore: Sendable {
    package typealias Change = (ClusterRing) throws(KeyError) -> ClusterRing

    /// Returns the ring after a change, once it is durable in both its files.
    let change: @Sendable (Change) throws -> ClusterRing
    /// Overwrites and removes the files of both rings, this one's and the node's own.
    let destroy: @Sendable () throws -> Void
    /// Bytes fit for keys.
    let random: @Sendable (Int) -> [UInt8]

    /// - Parameters:
    ///   - change: Also makes up for what an earlier change left undone in one of the files, where
    ///     the ring stays as it is.
    ///   - destroy: Leaves nothing on the disk that a root key opens.
    ///   - random: That many bytes fit for keys.
    package init(
        change: @escaping @Sendable (Change) throws -> ClusterRing,
        destroy: @escaping @Sendable () throws -> Void,
        random: @escaping @Sendable (Int) -> [UInt8]
    ) {
        self.change = change
        self.destroy = destroy
        self.random = random
    }
}

/// One node's part in keeping the cluster's ring: tells the other members what it holds, takes over
/// and hands over what is lacking, and does what `KeyErasure` says comes next.
///
/// It never waits for the host: `advance` asks, and goes on once the answer has come. A thread lets
/// it take its steps (`RingThread`), or a simulation.
package final class RingLoop<Store: KeyValueStore>: Sendable {
    /// What one step did.
    package enum Step: Hashable, Sendable {
        /// Nothing is left to do on this node.
        case nothing
        /// Another node handed epochs over.
        case epochsTaken
        case epochBegun(UInt32)
        /// Too few nodes are known to hold the epoch that was begun.
        case epochAwaited(UInt32)
        case epochInUse(UInt32)
        /// Others hold this epoch, and this node does not yet.
        case ringAwaited(epoch: UInt32)
        /// The leader of the key partition does what comes next.
        case leaderAwaited
        /// So many nodes need records that are to go.
        case membersAwaited(Int)
        /// Keys are stated again up to this ID, of those below `end`.
        case restated(through: UInt64, end: UInt64)
        case logTrimmed(through: LogIndex)
        case filesRewritten
        case epochsDropped(before: UInt32)
        /// This node was removed, and its disk opens nothing any more: its process is to end. Said once,
        /// however often others ask.
        case ringsDestroyed

        /// Whether the next step can be done now; else it comes with what is heard.
        package var goesOn: Bool {
            switch self {
            case .nothing, .epochAwaited, .ringAwaited, .leaderAwaited, .membersAwaited,
                .ringsDestroyed:
                false
            default: true
            }
        }
    }

    enum Event: Sendable {
        /// The key partition's rows say more than before.
        case rowsMoved
        case letter(RingLetter)
        case farewell(RingFarewell)
        /// Whether the rows say who holds which partition now.
        case membersTold(Bool)
        /// What became of noting that a node's rings are destroyed.
        case noted(NodeID, CommandOutcome)
        case standing(KeyReplicaStanding?)
        case restated(CommandOutcome)
        case trimmed(through: LogIndex, Bool)
    }

    struct Work: Sendable {
        var erasure = KeyErasure()
        var census: RingCensus
        var mail = RingMail()
        var farewells = RingFarewells()
        /// This node's replica of the key partition, as far as the host has said.
        var own: ReplicaID?
        /// Nil while something may have changed since the host said it.
        var standing: KeyReplicaStanding?
        /// The host was asked and has not answered yet.
        var isAsking = false
        /// Why the last restatement was not taken on.
        var refusal: String?
        /// Both files of the ring are known to hold what the ring in memory does.
        var isRingSettled = false
        /// This node was removed and opens nothing any more.
        var isDestroyed = false
        /// When to go on after a failure.
        var retryAt: MonotonicTime?
        /// The last step was followed by another at once.
        var goesOn = false
        var events: [Event] = []
    }

    /// In nanoseconds: 10 s.
    private static var retryAfter: UInt64 { 10_000_000_000 }

    let node: Node<Store>
    let ring: RingStore
    let inbox = Inbox<Event>()
    /// Changed by whoever lets it take its steps, and looked at by others.
    let work: Mutex<Work>

    package init(_ node: Node<Store>, ring: RingStore) {
        self.node = node
        self.ring = ring
        work = Mutex(Work(census: RingCensus(of: node.keys.ring.clusterID)))
        node.whenKeyRowsMove { [inbox] in inbox.put(.rowsMoved) }
        node.whenRingMailComes { [inbox] message in
            switch message {
            case .ring(let letter): inbox.put(.letter(letter))
            case .ringFarewell(let farewell): inbox.put(.farewell(farewell))
            default: break
            }
        }
        inbox.put(.rowsMoved)
    }

    // MARK: Steps

    /// Takes the next step and says what it did; nil when the host must answer first. What fails is
    /// due again later. One caller at a time.
    package func advance() throws -> Step? {
        _ = hear(until: .zero)
        var work = self.work.withLock { $0 }
        defer { self.work.withLock { $0 = work } }
        work.goesOn = false
        work.retryAt = nil
        do {
            let step = try step(&work)
            work.goesOn = step?.goesOn ?? false
            return step
        } catch {
            work.retryAt = node.time.monotonic().adding(nanoseconds: Self.retryAfter)
            throw error
        }
    }

    private func step(_ work: inout Work) throws -> Step? {
        while !work.events.isEmpty {
            if let step = try take(work.events.removeFirst(), &work) { return step }
        }
        guard !work.isDestroyed else { return .nothing }
        return work.isAsking ? nil : try next(&work)
    }

    /// Waits until there is something new, or `nanoseconds` of the monotonic clock have come. False
    /// once it was closed.
    package func hear(until deadline: MonotonicTime? = nil) -> Bool {
        var events: [Event] = []
        guard inbox.take(into: &events, until: deadline) else { return false }
        if !events.isEmpty { work.withLock { $0.events += events } }
        return true
    }

    /// When to call `advance` although nothing was heard.
    package var due: MonotonicTime? {
        work.withLock { work in
            guard work.retryAt == nil, !work.isAsking, !work.isDestroyed else {
                return work.retryAt
            }
            return [work.mail.due, work.farewells.due, work.erasure.due].compactMap { $0 }.min()
        }
    }

    /// Whether `advance` would find something to do.
    package var isDue: Bool {
        guard inbox.isEmpty, !work.withLock({ $0.goesOn || !$0.events.isEmpty }) else {
            return true
        }
        return due.map { $0 <= node.time.monotonic() } ?? false
    }

    func close() { inbox.close() }

    private func take(_ event: Event, _ work: inout Work) throws -> Step? {
        switch event {
        case .rowsMoved:
            // A new leader's first record is one of them, and so is each change of members.
            work.standing = nil
            return nil
        case .letter(let letter): return try read(letter, &work)
        case .farewell(let farewell): return try read(farewell, &work)
        case .membersTold(let isKnown):
            try release(isKnown, &work)
            return nil
        case .noted(let node, let outcome):
            // Done once the rows say it.
            if case .answered = outcome { return nil }
            work.farewells.takeBack(node, self.node.time.monotonic())
            return nil
        case .standing(let standing):
            work.isAsking = false
            work.standing = standing
            work.own = standing?.replica ?? work.own
            // Before the host has a replica: its rows will be heard of.
            if standing == nil { work.mail = RingMail() }
            return standing == nil && work.events.isEmpty ? .nothing : nil
        case .restated(let outcome):
            work.isAsking = false
            work.standing = nil
            return try restated(outcome, &work)
        case .trimmed(let index, let isDone):
            work.isAsking = false
            guard isDone else {
                throw KeyErasureError("cannot compact the log up to entry \(index)")
            }
            work.erasure.finished(.trimLog(through: index), try node.keyErasure())
            return .logTrimmed(through: index)
        }
    }

    private func restated(_ outcome: CommandOutcome, _ work: inout Work) throws -> Step? {
        switch outcome {
        case .answered:
            let rows = try node.keyErasure()
            return .restated(through: rows.through, end: rows.end)
        case .rejected(let error): throw KeyErasureError(error.message)
        case .unavailable(let why):
            // No trouble if the lead went to another node.
            work.refusal = why
            return nil
        // Asked again, it goes on from what the rows say.
        case .outcomeUnknown: return nil
        }
    }

    private func next(_ work: inout Work) throws -> Step? {
        if !work.isRingSettled {
            // The process before this one may have got as far as one of the two files.
            _ = try change { ring in ring }
            work.isRingSettled = true
        }
        let (rows, members, held) = (try node.keyErasure(), try node.keyMembers(), node.keys.ring)
        work.census.change(to: members)
        let removed = try node.removedNodes()
        guard rows.destroyedUnder > 0 || members.members.count > 1 || !removed.isEmpty else {
            // Who is alone owes no letters.
            work.mail = RingMail()
            return .nothing
        }
        guard let standing = work.standing else {
            work.isAsking = true
            node.askKeyStanding { [inbox] in inbox.put(.standing($0)) }
            return nil
        }
        let refusal = work.refusal
        work.refusal = nil
        if let refusal, standing.leads { throw KeyErasureError(refusal) }
        work.census.note(held.report(restated: rows.epoch), of: standing.replica)
        let now = node.time.monotonic()
        // One of all nodes sees to it.
        askToLeave(standing.leads ? removed : [], now, &work)
        send(from: standing.replica, held, now, &work)
        let action = work.erasure.next(
            KeyErasure.Situation(rows, held, work.census, leads: standing.leads, now: now)
        )
        return try perform(action, rows, &work)
    }

    private func perform(
        _ action: KeyErasure.Action,
        _ rows: KeyErasureRow,
        _ work: inout Work
    ) throws -> Step? {
        switch action {
        case .nothing: return .nothing
        case .awaitMajority(let epoch): return .epochAwaited(epoch.number)
        case .awaitRing(let epoch): return .ringAwaited(epoch: epoch)
        case .awaitLeader: return .leaderAwaited
        case .awaitMembers(let members): return .membersAwaited(members.count)
        case .beginEpoch(let number):
            let (now, random) = (node.time.wall(), ring.random)
            let next = try changeSettled(&work) { ring in
                ring.beginning(above: number, milliseconds: now.milliseconds, random: random)
            }
            return .epochBegun(next.epochs.last?.epoch.number ?? 0)
        case .useEpoch(let epoch):
            _ = try changeSettled(&work) { ring throws(KeyError) in try ring.using(epoch) }
            return .epochInUse(epoch.number)
        case .restateKeys(let epoch):
            work.isAsking = true
            node.restateKeys(under: epoch) { [inbox] in inbox.put(.restated($0)) }
            return nil
        case .trimLog(let index):
            // Rows first: what a start needs is then in both, rows and what stays of the log.
            try node.flush()
            work.isAsking = true
            node.trimKeyLog(through: index) { [inbox] in
                inbox.put(.trimmed(through: index, $0))
            }
            return nil
        case .rewriteFiles:
            try node.rewriteKeyFiles()
            work.erasure.finished(action, rows)
            return .filesRewritten
        case .dropEpochs(let number):
            _ = try changeSettled(&work) { ring throws(KeyError) in
                try ring.dropping(before: number)
            }
            return .epochsDropped(before: number)
        }
    }

    /// A change that fails may have got as far as one of the two files.
    func changeSettled(
        _ work: inout Work,
        _ body: RingStore.Change
    ) throws -> ClusterRing {
        work.isRingSettled = false
        let next = try change(body)
        work.isRingSettled = true
        return next
    }

    private func change(_ body: RingStore.Change) throws -> ClusterRing {
        let next = try ring.change(body)
        node.keys.replace(next)
        return next
    }

    // MARK: Looking

    /// Nodes that have to do something before what was destroyed so far is unrecoverable; none once
    /// it is. One that was removed is among them until its rings are known to be destroyed: its disk
    /// opens what was erased, together with its root key.
    package func waitedFor() throws -> [NodeID] {
        let rows = try node.keyErasure()
        guard rows.destroyedUnder > 0 else { return [] }
        return try (membersWaitedFor(rows) + node.removedNodes()).sorted()
    }

    private func membersWaitedFor(_ rows: KeyErasureRow) throws -> [NodeID] {
        var census = work.withLock { $0.census }
        census.change(to: try node.keyMembers())
        let holding = census.holding(through: rows.destroyedUnder)
        guard rows.epoch > rows.destroyedUnder else { return holding.map(\.node) }
        // The others keep the records that these need, and the epochs with them.
        let behind = census.behind(restatementUnder: rows.epoch)
        let causes = holding.filter { behind.contains($0) }
        return (causes.isEmpty ? holding : causes).map(\.node)
    }
}
