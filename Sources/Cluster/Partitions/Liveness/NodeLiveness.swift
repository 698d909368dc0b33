package import Primitives

/// How long nodes trust each other.
package struct LivenessSettings: Sendable {
    /// A node asks the others this often.
    package var askEveryNanoseconds: UInt64 = 300_000_000
    /// What it asks for, and the most that it promises: four requests may get lost in a row.
    package var supportNanoseconds: UInt64 = 1_500_000_000
    /// The clocks of two machines drift apart by less than one part in so many. Who counts on a promise
    /// takes it to end so much earlier than who gave it.
    package var driftOneIn: UInt64 = 100
    /// A node whose disk does not finish a sync in this time ends: its peers do without it already,
    /// and whoever restarts it may find a disk that works.
    package var diskNanosecondsMax: UInt64 = 20_000_000_000
    /// A node whose host finishes nothing in this time asks for no support until it does: nobody can use what
    /// it leads.
    package var hostNanosecondsMax: UInt64 = 5_000_000_000
    /// And after this it ends, as for its disk.
    package var hostNanosecondsToLive: UInt64 = 20_000_000_000

    package init() {}
}

/// What a node's liveness is told, beside the time.
package enum LivenessInput: Sendable {
    case message(SupportMessage)
    /// The other nodes that this one shares partitions with.
    case peers([NodeID])
    /// A node's process is known to have ended.
    case ended(NodeID)
    /// The disk has done what it was asked for.
    case diskAnswered
}

/// What it owes the world.
package struct LivenessOutput: Sendable {
    package var messages: [(to: NodeID, message: SupportMessage)] = []
    /// Set when it changed.
    package var support: NodeSupport?
    /// The log's disk is to sync something, and whoever runs this to call again when it has: nothing
    /// else was written that would prove that it lives.
    package var asksDisk = false
    /// The disk has not answered for as long as a node waits.
    package var diskIsDead = false
    /// Nor has the host finished anything.
    package var hostIsDead = false
    /// Set when a peer knows of a later start of this node: its disks are of the past, or somebody runs a
    /// copy of them.
    package var laterLife: UInt64?
}

/// Who is alive, between pairs of nodes and not of replicas: a node promises another to take it for
/// alive for a while, and asks for the same again and again. As long as a replica's node supports its
/// leader's, it does not campaign; a leader whom no quorum supports steps down.
///
/// A value without clock and I/O. It shares nothing with the turn: a node with much to do is slow, not
/// dead.
///
/// A promise is kept by whoever gave it until its own clock says that it is over, and it began to count
/// later than whoever rests on it. Promises are not stored: after a start, a node cannot know what it had
/// promised. Where anything but patience rests on them, its replicas cast no vote for as long as a
/// promise may last (`RaftSettings.voteGraceTicks`): that costs time at a start, where storing them would
/// cost a sync for every answer.
package struct NodeLiveness: Sendable {
    /// To another node.
    private struct Promise: Sendable {
        var to: NodeID
        var life: UInt64
        var begunMilliseconds: WallTime
        /// As the newest request said it.
        var foundFloor: HybridTimestamp
        var floor: HybridTimestamp
        /// The newest request taken in: late ones must not keep a silent node alive.
        var askedAt: MonotonicTime
        var epoch: UInt64
        /// By this node's clock; nil once it was withdrawn.
        var endsNanoseconds: MonotonicTime?

        init(_ request: SupportRequest) {
            to = request.from
            life = request.life
            begunMilliseconds = request.begunMilliseconds
            foundFloor = request.foundFloor
            floor = request.floor
            askedAt = .zero
            epoch = 0
        }

        func isTo(_ request: SupportRequest) -> Bool {
            life == request.life && foundFloor == request.foundFloor
                && begunMilliseconds == request.begunMilliseconds
        }

        /// Whether another start of that node comes after this one: then it found all that this one had on
        /// its disk. Starts alone do not tell, for one that goes on from a copy counts on from there.
        func isBefore(_ request: SupportRequest) -> Bool {
            (floor, life) < (request.foundFloor, request.life)
        }
    }

    /// Whether the log's disk has finished a sync since the last requests.
    private enum DiskProof: Sendable {
        /// Not asked yet.
        case none
        /// It was told to sync. Waited so long already, as of the last look.
        case awaited(nanoseconds: UInt64, lookedAt: MonotonicTime)
    }

    /// Whether the host goes on. It has something to do ten times a second; a read that hangs, or a lock, may
    /// hold it up while everything else here goes on.
    private struct HostWatch: Sendable {
        private var steps: UInt64 = 0
        private var lookedAt = MonotonicTime.zero
        /// How long it has finished nothing, as of the last look.
        private(set) var stillNanoseconds: UInt64 = 0

        mutating func look(_ steps: UInt64, now: MonotonicTime) {
            let passed = min(now.nanoseconds(since: lookedAt), NodeLiveness.lookEveryNanoseconds)
            stillNanoseconds = steps == self.steps ? stillNanoseconds + passed : 0
            (self.steps, lookedAt) = (steps, now)
        }
    }

    /// While the disk is silent, it is looked after this often. Time counts for no more between two
    /// looks: where the whole process stood still, neither disk nor host is to blame.
    private static var lookEveryNanoseconds: UInt64 { 500_000_000 }

    private let node: NodeID
    private let life: UInt64
    private let begunMilliseconds: WallTime
    private let foundFloor: HybridTimestamp
    private let settings: LivenessSettings
    private var peers: [NodeID] = []
    private var promises: [Promise] = []
    private var received: [NodeSupport.Received] = []
    private var withdrawals: UInt64 = 0
    private var nextRequests = MonotonicTime.zero
    /// When this start first asked: answers to what was asked before are none of its business.
    private var firstRequests: MonotonicTime?
    private var syncsSeen: UInt64 = 0
    private var proof = DiskProof.none
    private var host = HostWatch()
    /// By how much the machine's date is ahead of its monotonic clock, in milliseconds.
    private var dateAhead: Int64?
    /// If it is suddenly more, the machine stood still, and no clock of its own has noticed: a virtual one that was
    /// suspended, as a rule.
    private static var jumpMilliseconds: Int64 { 1_000 }
    private var told = NodeSupport()

    /// - Parameters:
    ///   - life: the number of this start of the node: higher than of any before on these disks.
    ///   - begunMilliseconds: when this start was, by the machine's date.
    ///   - foundFloor: the node's clock floor as it was on its disk, or a `beginning`.
    package init(
        _ node: NodeID,
        life: UInt64,
        begunMilliseconds: WallTime = .zero,
        foundFloor: HybridTimestamp = .zero,
        settings: LivenessSettings = LivenessSettings()
    ) {
        self.node = node
        self.life = life
        self.begunMilliseconds = begunMilliseconds
        self.foundFloor = foundFloor
        self.settings = settings
    }

    /// What a node says instead of its floor where nothing that it had promised is left to stand by: it is
    /// above all floors, and another one each time.
    package static func beginning(now: WallTime) -> HybridTimestamp {
        HybridTimestamp(1 << 63 | HybridTimestamp(now).raw)
    }

    /// When to call again although nothing came in; `.distantFuture` for never.
    /// A node without peers sleeps.
    package var due: MonotonicTime {
        var due = MonotonicTime.distantFuture
        for promise in promises { due = min(due, promise.endsNanoseconds ?? .distantFuture) }
        guard !peers.isEmpty else { return due }
        return switch proof {
        case .none: min(due, nextRequests)
        case .awaited(_, let lookedAt):
            min(due, lookedAt.adding(nanoseconds: Self.lookEveryNanoseconds))
        }
    }

    /// - Parameters:
    ///   - wallTime: the machine's date.
    ///   - syncs: how many syncs the log's disk has finished since the start.
    ///   - steps: how many the host has.
    ///   - floor: the node's clock floor, as it is on disk.
    package mutating func run(
        _ inputs: [LivenessInput],
        now: MonotonicTime,
        wallTime: WallTime,
        syncs: UInt64,
        steps: UInt64,
        floor: HybridTimestamp = .zero
    ) -> LivenessOutput {
        var output = LivenessOutput()
        // Time first: what came in may have waited for longer than a promise lasts.
        withdrawOver(now)
        if hasStoodStill(now, wallTime) {
            received = []
            firstRequests = now
        }
        for input in inputs {
            switch input {
            case .peers(let nodes): setPeers(nodes)
            case .ended(let peer): withdraw(from: peer)
            case .message(.request(let request)): answer(request, now, &output)
            case .message(.answer(let answer)): take(answer, now, &output)
            // The count of its syncs says it.
            case .diskAnswered: break
            }
        }
        if !peers.isEmpty {
            host.look(steps, now: now)
            output.hostIsDead = host.stillNanoseconds >= settings.hostNanosecondsToLive
            if now >= nextRequests { ask(now, syncs, floor, &output) }
        }
        let support = self.support
        if support != told {
            told = support
            output.support = support
        }
        return output
    }

    /// Whether what was promised to this node may be over, although its clock does not say so.
    private mutating func hasStoodStill(_ now: MonotonicTime, _ wallTime: WallTime) -> Bool {
        let ahead = Int64(clamping: wallTime.milliseconds) - Int64(clamping: now.milliseconds)
        defer { dateAhead = ahead }
        return dateAhead.map { ahead - $0 > Self.jumpMilliseconds } ?? false
    }

    package var support: NodeSupport {
        NodeSupport(
            given: promises.compactMap { promise in
                guard promise.endsNanoseconds != nil else { return nil }
                return NodeSupport.Given(to: promise.to, epoch: promise.epoch)
            },
            received: received
        )
    }

    private mutating func setPeers(_ nodes: [NodeID]) {
        peers = Set(nodes).subtracting([node]).sorted()
        received.removeAll { !peers.contains($0.by) }
        // What was promised to a node that went is kept like any other promise.
        if peers.isEmpty { proof = .none }
    }

    // MARK: Promises to others

    private mutating func withdrawOver(_ now: MonotonicTime) {
        for place in promises.indices {
            guard let ends = promises[place].endsNanoseconds, ends <= now else { continue }
            promises[place].endsNanoseconds = nil
        }
    }

    /// Only patience rests on a promise (with leases, more would): whoever has ended needs none. Where that was
    /// wrong, its next request has it supported again, in another epoch.
    private mutating func withdraw(from peer: NodeID) {
        guard let place = promises.firstIndex(where: { $0.to == peer }) else { return }
        promises[place].endsNanoseconds = nil
    }

    private mutating func answer(
        _ request: SupportRequest,
        _ now: MonotonicTime,
        _ output: inout LivenessOutput
    ) {
        guard request.from != node else { return }
        let place = place(of: request)
        let known = promises[place]
        guard known.isTo(request) else {
            refuse(request, max(known.life, request.life + 1), &output)
            return
        }
        guard request.sentNanoseconds > known.askedAt else { return }
        promises[place].askedAt = request.sentNanoseconds
        promises[place].floor = request.floor
        let nanoseconds = min(request.nanoseconds, settings.supportNanoseconds)
        if known.endsNanoseconds == nil { promises[place].epoch = nextEpoch() }
        promises[place].endsNanoseconds = max(
            known.endsNanoseconds ?? .zero,
            now.adding(nanoseconds: nanoseconds)
        )
        let answer = SupportAnswer(
            from: node,
            life: known.life,
            sentNanoseconds: request.sentNanoseconds,
            nanoseconds: nanoseconds,
            epoch: promises[place].epoch
        )
        output.messages.append((request.from, .answer(answer)))
    }

    /// Where the promise to the asker stands. A later start of it ends what its last one was promised: it
    /// leads nothing any more.
    private mutating func place(of request: SupportRequest) -> Int {
        let fresh = Promise(request)
        guard let place = promises.firstIndex(where: { $0.to >= request.from }) else {
            promises.append(fresh)
            return promises.count - 1
        }
        if promises[place].to != request.from {
            promises.insert(fresh, at: place)
        } else if !promises[place].isTo(request), promises[place].isBefore(request) {
            promises[place] = fresh
        }
        return place
    }

    private func refuse(_ request: SupportRequest, _ life: UInt64, _ output: inout LivenessOutput) {
        let answer = SupportAnswer(
            from: node,
            life: life,
            sentNanoseconds: request.sentNanoseconds,
            nanoseconds: 0,
            epoch: 0
        )
        output.messages.append((request.from, .answer(answer)))
    }

    /// No other start of this node gives it out.
    private mutating func nextEpoch() -> UInt64 {
        withdrawals += 1
        return life << 32 | withdrawals
    }

    // MARK: Promises of others

    private mutating func ask(
        _ now: MonotonicTime,
        _ syncs: UInt64,
        _ floor: HybridTimestamp,
        _ output: inout LivenessOutput
    ) {
        guard syncs != syncsSeen else {
            awaitDisk(now, &output)
            return
        }
        syncsSeen = syncs
        proof = .none
        nextRequests = now.adding(nanoseconds: settings.askEveryNanoseconds)
        guard host.stillNanoseconds < settings.hostNanosecondsMax else { return }
        firstRequests = firstRequests ?? now
        for peer in peers {
            let request = SupportRequest(
                from: node,
                life: life,
                begunMilliseconds: begunMilliseconds,
                sentNanoseconds: now,
                nanoseconds: settings.supportNanoseconds,
                foundFloor: foundFloor,
                floor: floor
            )
            output.messages.append((peer, .request(request)))
        }
    }

    private mutating func awaitDisk(_ now: MonotonicTime, _ output: inout LivenessOutput) {
        guard case .awaited(let before, let lookedAt) = proof else {
            proof = .awaited(nanoseconds: 0, lookedAt: now)
            output.asksDisk = true
            return
        }
        let waited = before + min(now.nanoseconds(since: lookedAt), Self.lookEveryNanoseconds)
        proof = .awaited(nanoseconds: waited, lookedAt: now)
        output.diskIsDead = waited >= settings.diskNanosecondsMax
    }

    private mutating func take(
        _ answer: SupportAnswer,
        _ now: MonotonicTime,
        _ output: inout LivenessOutput
    ) {
        guard let firstRequests, answer.sentNanoseconds >= firstRequests else { return }
        if answer.life > life { output.laterLife = answer.life }
        // To another start of this node: what it asked for ended with it. And nobody promises more than is
        // asked for, or before it is.
        guard answer.life == life, answer.nanoseconds > 0, peers.contains(answer.from),
            answer.nanoseconds <= settings.supportNanoseconds, answer.sentNanoseconds <= now
        else { return }
        let drift = answer.nanoseconds / settings.driftOneIn
        let ends = answer.sentNanoseconds.adding(nanoseconds: answer.nanoseconds - drift)
        let promise = NodeSupport.Received(
            by: answer.from,
            epoch: answer.epoch,
            endsNanoseconds: ends
        )
        guard let place = received.firstIndex(where: { $0.by >= answer.from }) else {
            received.append(promise)
            return
        }
        let known = received[place]
        if known.by != answer.from {
            received.insert(promise, at: place)
        } else if ends > known.endsNanoseconds {
            // Requests are answered in their order, so a later end comes with a later epoch.
            received[place] = promise
        }
    }
}
