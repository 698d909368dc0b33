package import Encryption
import Homeserver
package import KeyValue
import MatrixModel
import Partitions
package import Primitives
import Raft
import Synchronization

/// The operations on this node's on-disk copy of the cluster key ring.
package struct KeyRingStore: Sendable {
    package typealias Change = (ClusterKeyRing) throws(KeyError) -> ClusterKeyRing

    /// Applies a change and returns the resulting key ring once it is durable in both of its files.
    let change: @Sendable (Change) throws -> ClusterKeyRing
    /// Overwrites and removes the files of the cluster key ring and of the node's own key ring.
    let destroy: @Sendable () throws -> Void
    /// Returns cryptographically secure random bytes.
    let random: @Sendable (Int) -> [UInt8]

    /// - Parameter change: Applies a change durably. It also completes an earlier change that
    ///   reached only one of the files, even if the key ring itself is unchanged.
    /// - Parameter destroy: Removes everything from the disk that a root key can decrypt.
    /// - Parameter random: Returns the given number of cryptographically secure random bytes.
    package init(
        change: @escaping @Sendable (Change) throws -> ClusterKeyRing,
        destroy: @escaping @Sendable () throws -> Void,
        random: @escaping @Sendable (Int) -> [UInt8]
    ) {
        self.change = change
        self.destroy = destroy
        self.random = random
    }
}

/// An event loop that maintains this node's copy of the cluster key ring. It reports its epochs to
/// the other members, exchanges missing epochs with them, and performs the actions that
/// `KeyErasure` chooses.
///
/// The loop never blocks on the Raft scheduler: `advance` submits a request, and a later call
/// continues when the response has arrived. `KeyRingThread` or a simulation drives the loop.
package final class KeyRingLoop<Store: KeyValueStore>: Sendable {
    /// The result of one step.
    package enum Step: Hashable, Sendable {
        /// Nothing is left to do on this node.
        case nothing
        /// Epochs were received from another node.
        case epochsReceived
        case epochBegun(UInt32)
        /// Too few nodes are known to hold the new epoch.
        case epochAwaited(UInt32)
        case epochInUse(UInt32)
        /// Other nodes hold this epoch, and this node does not yet.
        case keyRingAwaited(epoch: UInt32)
        /// The leader of the key partition performs the next step.
        case leaderAwaited
        /// This number of nodes still need log entries that are to be removed.
        case membersAwaited(Int)
        /// The keys up to ID `through` have been re-wrapped, out of those below `end`.
        case rewrapped(through: UInt64, end: UInt64)
        case logTrimmed(through: LogIndex)
        case filesRewritten
        case epochsDropped(before: UInt32)
        /// This node was removed and has destroyed its key rings, so its process must exit. The
        /// step is reported once, however many requests arrive.
        case keyRingsDestroyed

        /// Whether the next step can run immediately. Otherwise it waits for an event.
        package var canContinue: Bool {
            switch self {
            case .nothing, .epochAwaited, .keyRingAwaited, .leaderAwaited, .membersAwaited,
                .keyRingsDestroyed:
                false
            default: true
            }
        }
    }

    enum Event: Sendable {
        /// The key partition's rows have changed.
        case rowsChanged
        case syncMessage(KeyRingSyncMessage)
        case destructionRequest(KeyDestructionRequest)
        /// The result of a membership query: whether the state store now has the current members of
        /// every partition.
        case membersConfirmed(Bool)
        /// The outcome of recording that a node has destroyed its key rings.
        case destructionRecorded(NodeID, CommandOutcome)
        case replicaStatus(KeyReplicaStatus?)
        case rewrapped(CommandOutcome)
        case retired(CommandOutcome)
        case trimmed(through: LogIndex, Bool)
    }

    struct Work: Sendable {
        var erasure = KeyErasure()
        var tracker: KeyEpochTracker
        var sync = KeyRingSync()
        var destructions = KeyDestructionTracker()
        /// This node's replica of the key partition, as last reported by the scheduler.
        var own: ReplicaID?
        /// Nil if the status may have changed since the scheduler reported it.
        var replicaStatus: KeyReplicaStatus?
        /// The learners that hold all epochs of this node, as last reported to the scheduler.
        var wrapKeyHolders: Set<ReplicaID> = []
        /// Whether a request to the scheduler is in flight.
        var isAwaitingScheduler = false
        /// The reason why the last command was not accepted.
        var refusal: String?
        /// Whether both key ring files are known to match the key ring in memory.
        var isKeyRingDurable = false
        /// Whether this node was removed and has destroyed its key rings.
        var isDestroyed = false
        /// The nodes that have requested this node to destroy its key rings.
        var destructionRequesters: Set<NodeID> = []
        /// The time at which to retry after a failure.
        var retryAt: MonotonicTime?
        /// Whether another step can immediately follow the last one.
        var canContinue = false
        var events: [Event] = []
    }

    /// The delay after a failure, in nanoseconds (10 seconds).
    private static var retryAfter: UInt64 { 10_000_000_000 }

    let node: Node<Store>
    let ring: KeyRingStore
    let inbox = Inbox<Event>()
    /// The loop's state. Only the thread that drives the loop modifies it; other threads read it.
    let work: Mutex<Work>

    package init(_ node: Node<Store>, ring: KeyRingStore) {
        self.node = node
        self.ring = ring
        work = Mutex(Work(tracker: KeyEpochTracker(of: node.keys.ring.clusterID)))
        node.setWrapKeyHolders([])
        node.onKeyRowsChange { [inbox] in inbox.put(.rowsChanged) }
        node.onKeyRingMessage { [inbox] message in
            switch message {
            case .keyRingSync(let syncMessage): inbox.put(.syncMessage(syncMessage))
            case .keyDestruction(let destructionRequest):
                inbox.put(.destructionRequest(destructionRequest))
            default: break
            }
        }
        inbox.put(.rowsChanged)
    }

    // MARK: Event loop

    /// Performs the next step and returns its result, or nil if the loop is waiting for the
    /// scheduler.
    ///
    /// A step that fails becomes due again later. Calls must not be concurrent.
    package func advance() throws -> Step? {
        _ = waitForEvents(until: .zero)
        var work = self.work.withLock { $0 }
        defer { self.work.withLock { $0 = work } }
        work.canContinue = false
        work.retryAt = nil
        do {
            let step = try step(&work)
            work.canContinue = step?.canContinue ?? false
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
        return work.isAwaitingScheduler ? nil : try next(&work)
    }

    /// Blocks until an event arrives or the monotonic clock reaches `deadline`. Returns false once
    /// the loop is closed.
    package func waitForEvents(until deadline: MonotonicTime? = nil) -> Bool {
        var events: [Event] = []
        guard inbox.take(into: &events, until: deadline) else { return false }
        if !events.isEmpty { work.withLock { $0.events += events } }
        return true
    }

    /// The time at which to call `advance`, even if no event arrives.
    package var due: MonotonicTime? {
        work.withLock { work in
            guard work.retryAt == nil, !work.isAwaitingScheduler, !work.isDestroyed else {
                return work.retryAt
            }
            return [work.sync.due, work.destructions.due, work.erasure.due].compactMap { $0 }.min()
        }
    }

    /// Whether `advance` would find something to do.
    package var isDue: Bool {
        guard inbox.isEmpty, !work.withLock({ $0.canContinue || !$0.events.isEmpty }) else {
            return true
        }
        return due.map { $0 <= node.time.monotonic() } ?? false
    }

    func close() { inbox.close() }

    private func take(_ event: Event, _ work: inout Work) throws -> Step? {
        switch event {
        case .rowsChanged:
            // The change may be a new leader's first entry or a membership change.
            work.replicaStatus = nil
            return nil
        case .syncMessage(let syncMessage): return try receive(syncMessage, &work)
        case .destructionRequest(let destructionRequest):
            return try receive(destructionRequest, &work)
        case .membersConfirmed(let isKnown):
            try release(isKnown, &work)
            return nil
        case .destructionRecorded(let node, let outcome):
            // The node stops being tracked once the state store shows the change.
            if case .completed = outcome { return nil }
            work.destructions.retryRecording(node, self.node.time.monotonic())
            return nil
        case .replicaStatus(let replicaStatus):
            work.isAwaitingScheduler = false
            work.replicaStatus = replicaStatus
            work.own = replicaStatus?.replica ?? work.own
            // The scheduler has no replica yet. A `rowsChanged` event follows when it has one.
            if replicaStatus == nil { work.sync = KeyRingSync() }
            return replicaStatus == nil && work.events.isEmpty ? .nothing : nil
        case .rewrapped(let outcome):
            work.isAwaitingScheduler = false
            work.replicaStatus = nil
            guard try isCompleted(outcome, &work) else { return nil }
            let rows = try node.keyErasure()
            return .rewrapped(through: rows.through, end: rows.end)
        case .retired(let outcome):
            work.isAwaitingScheduler = false
            work.replicaStatus = nil
            _ = try isCompleted(outcome, &work)
            return nil
        case .trimmed(let index, let isDone):
            work.isAwaitingScheduler = false
            guard isDone else {
                throw KeyErasureError("cannot compact the log up to entry \(index)")
            }
            work.erasure.finished(.trimLog(through: index), try node.keyErasure())
            return .logTrimmed(through: index)
        }
    }

    private func isCompleted(_ outcome: CommandOutcome, _ work: inout Work) throws -> Bool {
        switch outcome {
        case .completed: return true
        case .rejected(let error): throw KeyErasureError(error.message)
        case .unavailable(let reason):
            // This is not an error if the leadership has moved to another node.
            work.refusal = reason
            return false
        // A repeated command continues from the progress in the state store.
        case .outcomeUnknown: return false
        }
    }

    private func next(_ work: inout Work) throws -> Step? {
        if !work.isKeyRingDurable {
            // The previous process may have updated only one of the two files.
            _ = try change { ring in ring }
            work.isKeyRingDurable = true
        }
        let (rows, members, held) = (try node.keyErasure(), try node.keyMembers(), node.keys.ring)
        work.tracker.change(to: members)
        let former = try node.formerNodes()
        guard rows.obsoleteThrough > 0 || members.members.count > 1 || !former.isEmpty else {
            // A single node has no peers to synchronise with.
            work.sync = KeyRingSync()
            return .nothing
        }
        updateWrapKeyHolders(held, &work)
        guard let replicaStatus = work.replicaStatus else {
            work.isAwaitingScheduler = true
            node.requestKeyReplicaStatus { [inbox] in inbox.put(.replicaStatus($0)) }
            return nil
        }
        let refusal = work.refusal
        work.refusal = nil
        if let refusal, replicaStatus.isLeader { throw KeyErasureError(refusal) }
        work.tracker.record(held.report(rewrapEpoch: rows.epoch), of: replicaStatus.replica)
        let now = node.time.monotonic()
        // Every member contacts removed nodes, because one request is not enough.
        requestKeyDestruction(try node.nodesToErase(), now, &work)
        send(from: replicaStatus.replica, held, now, &work)
        // A member of the key partition would receive the new wrap key too.
        if replicaStatus.isLeader, former.count > rows.retired.removedNodes,
            !members.members.contains(where: { former.contains($0.node) })
        {
            let retired = WrapKeysRetired(
                epoch: held.epochs.last?.epoch.number ?? 0,
                removedNodes: UInt32(former.count)
            )
            work.isAwaitingScheduler = true
            node.submitToKeys(.retireWrapKeys(RetireWrapKeys(retired))) { [inbox] in
                inbox.put(.retired($0))
            }
            return nil
        }
        let action = work.erasure.next(
            KeyErasure.Input(rows, held, work.tracker, isLeader: replicaStatus.isLeader, now: now)
        )
        return try perform(action, rows, &work)
    }

    /// Reports to the scheduler which learners hold all epochs of this node.
    ///
    /// The scheduler promotes only these learners. The status is then requested again, which
    /// reveals a promotion that was proposed earlier. A new epoch therefore comes into use only
    /// when each new voter either holds it or is counted in the majority.
    private func updateWrapKeyHolders(_ held: ClusterKeyRing, _ work: inout Work) {
        let holders = Set(
            work.tracker.members.learners.filter { learner in
                work.tracker.report(of: learner).map { !held.holdsMore(than: $0) } ?? false
            }
        )
        guard holders != work.wrapKeyHolders else { return }
        work.wrapKeyHolders = holders
        work.replicaStatus = nil
        node.setWrapKeyHolders(holders)
    }

    private func perform(
        _ action: KeyErasure.Action,
        _ rows: KeyErasureRow,
        _ work: inout Work
    ) throws -> Step? {
        switch action {
        case .nothing: return .nothing
        case .awaitMajority(let epoch): return .epochAwaited(epoch.number)
        case .awaitKeyRing(let epoch): return .keyRingAwaited(epoch: epoch)
        case .awaitLeader: return .leaderAwaited
        case .awaitMembers(let members): return .membersAwaited(members.count)
        case .beginEpoch(let number):
            let (now, random) = (node.time.wall(), ring.random)
            let next = try changeDurably(&work) { ring in
                ring.beginning(above: number, milliseconds: now.milliseconds, random: random)
            }
            return .epochBegun(next.epochs.last?.epoch.number ?? 0)
        case .useEpoch(let epoch):
            _ = try changeDurably(&work) { ring throws(KeyError) in try ring.using(epoch) }
            return .epochInUse(epoch.number)
        case .rewrapKeys(let epoch):
            work.isAwaitingScheduler = true
            node.rewrapKeys(under: epoch) { [inbox] in inbox.put(.rewrapped($0)) }
            return nil
        case .trimLog(let index):
            // Flush first, so that the state store and the remaining log together contain
            // everything that a restart needs.
            try node.flush()
            work.isAwaitingScheduler = true
            node.trimKeyLog(through: index) { [inbox] in
                inbox.put(.trimmed(through: index, $0))
            }
            return nil
        case .rewriteFiles:
            try node.rewriteKeyFiles()
            work.erasure.finished(action, rows)
            return .filesRewritten
        case .dropEpochs(let number):
            _ = try changeDurably(&work) { ring throws(KeyError) in
                try ring.dropping(before: number)
            }
            return .epochsDropped(before: number)
        }
    }

    /// Changes the key ring and tracks whether both files are up to date, because a failed change
    /// may have reached only one of them.
    func changeDurably(
        _ work: inout Work,
        _ body: KeyRingStore.Change
    ) throws -> ClusterKeyRing {
        work.isKeyRingDurable = false
        let next = try change(body)
        work.isKeyRingDurable = true
        return next
    }

    private func change(_ body: KeyRingStore.Change) throws -> ClusterKeyRing {
        let next = try ring.change(body)
        node.keys.replace(next)
        return next
    }

    // MARK: Status

    /// Returns the nodes that must still act before all keys destroyed so far are unrecoverable.
    /// The result is empty once erasure is complete.
    ///
    /// A removed node is included until its key rings are known to be destroyed, because its disk
    /// and its root key can still decrypt the erased data.
    package func pendingNodes() throws -> [NodeID] {
        let rows = try node.keyErasure()
        guard rows.destroyedUnder > 0 else { return [] }
        return try (pendingMembers(rows) + node.removedNodes()).sorted()
    }

    /// Returns the other members that have not reported that they applied the key partition's log
    /// up to the start of the re-wrap under `epoch`.
    package func peers(behindRewrapUnder epoch: UInt32) throws -> [NodeID] {
        var tracker = work.withLock { $0.tracker }
        tracker.change(to: try node.keyMembers())
        return tracker.behind(rewrapUnder: epoch).map(\.node).filter { $0 != node.shared.node }
    }

    private func pendingMembers(_ rows: KeyErasureRow) throws -> [NodeID] {
        var tracker = work.withLock { $0.tracker }
        tracker.change(to: try node.keyMembers())
        let holding = tracker.holding(through: rows.destroyedUnder)
        guard rows.epoch > rows.destroyedUnder else { return holding.map(\.node) }
        // The other members retain log entries and epochs for these lagging members, so the lagging
        // members are the cause.
        let behind = tracker.behind(rewrapUnder: rows.epoch)
        let causes = holding.filter { behind.contains($0) }
        return (causes.isEmpty ? holding : causes).map(\.node)
    }
}
