import Primitives
import Raft
import RaftTestSupport

/// A Raft group of replicas 1...n for tests. Disk writes and applies complete immediately, and the
/// test controls the network.
struct TestGroup {
    var nodes: [RaftNode<MemoryLog>]
    var applied: [[Entry]]
    var reads: [[ReadState]]
    var droppedReads: [[UInt64]]
    /// The messages that were sent but not yet delivered.
    var network: [Message] = []
    /// The catch-up reads that were requested but not yet performed. Used only if `readsAtOnce` is
    /// false.
    var catchUps: [CatchUp] = []
    var readsAtOnce = true
    /// The message filter. A message for which it returns false is dropped.
    var passes: @Sendable (Message) -> Bool = { _ in true }

    static func ids(_ count: Int) -> [ReplicaID] { (1...count).map { ReplicaID(UInt64($0)) } }

    init(
        _ count: Int,
        learners: [Int] = [],
        logs: [[UInt64]] = [],
        configure: (inout RaftSettings) -> Void = { _ in }
    ) throws {
        let ids = Self.ids(count)
        let learnerIDs = learners.map { ReplicaID(UInt64($0)) }
        let members = VoterConfiguration(
            voters: ids.filter { !learnerIDs.contains($0) },
            learners: learnerIDs
        )
        nodes = []
        for (slot, id) in ids.enumerated() {
            var settings = RaftSettings(id: id, seed: id.raw)
            settings.preVote = false
            settings.checkQuorum = false
            configure(&settings)
            var log = MemoryLog()
            let terms = slot < logs.count ? logs[slot] : []
            log.append(
                terms.enumerated().map { Entry(term: Term($1), index: LogIndex(UInt64($0) + 1)) }
            )
            nodes.append(
                try RaftNode(
                    // The newest term had a leader, so every replica knows that term.
                    settings: settings,
                    hardState: HardState(term: Term(logs.joined().max() ?? 0)),
                    configuration: members,
                    applied: .zero,
                    log: log
                )
            )
        }
        applied = Array(repeating: [], count: count)
        reads = Array(repeating: [], count: count)
        droppedReads = Array(repeating: [], count: count)
    }

    subscript(id: Int) -> RaftNode<MemoryLog> {
        get { nodes[id - 1] }
        _modify { yield &nodes[id - 1] }
    }

    /// Returns the terms of the entries in one replica's stored log.
    func terms(_ id: Int) -> [UInt64] { nodes[id - 1].reader.stored.map(\.term.raw) }

    /// Processes all pending output of one replica and adds its messages to `network`.
    mutating func work(_ id: Int) {
        let slot = id - 1
        while nodes[slot].hasReady {
            let ready = nodes[slot].takeReady()
            network += ready.messages
            reads[slot] += ready.readStates
            droppedReads[slot] += ready.droppedReads
            if !readsAtOnce { catchUps += ready.catchUps }
            for catchUp in ready.catchUps where readsAtOnce {
                let found = catchUp.read(from: nodes[slot].reader)
                nodes[slot].send(found, for: catchUp)
            }
            if let task = ready.append {
                nodes[slot].reader.write(task)
                network += task.responses
                nodes[slot].appended(task.acknowledgement)
            }
            if let task = ready.apply {
                for entry in task.entries where entry.kind != .normal {
                    guard let change = try? ConfigurationChange(entry) else { continue }
                    _ = try? nodes[slot].applyConfigurationChange(change)
                }
                applied[slot] += task.entries
                nodes[slot].applied(upTo: task.entries.last!.index, bytes: task.bytes)
            }
        }
    }

    /// Processes work and delivers messages until the group is idle.
    mutating func settle() {
        for _ in 0..<1_000 {
            for id in 1...nodes.count { work(id) }
            if network.isEmpty { return }
            let sent = network
            network = []
            for message in sent where passes(message) { deliver(message) }
        }
    }

    mutating func deliver(_ message: Message) {
        let slot = Int(message.to.raw) - 1
        guard nodes.indices.contains(slot) else { return }
        try? nodes[slot].step(message)
    }

    /// Returns the next messages that one replica sends, without delivering them. Discards all
    /// other messages in `network`.
    mutating func sent(by id: Int) -> [Message] {
        network = []
        work(id)
        defer { network = [] }
        return network
    }

    mutating func isolate(_ id: Int) {
        let cut = ReplicaID(UInt64(id))
        passes = { $0.from != cut && $0.to != cut }
    }

    mutating func heal() { passes = { _ in true } }

    mutating func elect(_ id: Int) {
        self[id].campaign()
        settle()
    }

    mutating func tick(_ id: Int, _ count: Int = 1) {
        for _ in 0..<count { self[id].tick() }
    }

    /// Crashes a replica and restarts it from its stored state, with an empty state machine.
    mutating func restart(_ id: Int) throws {
        let old = self[id]
        self[id] = try RaftNode(
            settings: old.settings,
            hardState: old.reader.hardState,
            configuration: old.configuration,
            applied: .zero,
            log: old.reader
        )
        applied[id - 1] = []
    }
}

extension Message {
    /// Creates a message from another replica. `entries` lists the terms of the entries that follow
    /// `index`.
    static func from(
        _ from: Int,
        to: Int = 1,
        _ kind: MessageKind,
        term: UInt64,
        index: UInt64 = 0,
        logTerm: UInt64 = 0,
        commit: UInt64 = 0,
        entries: [UInt64] = []
    ) -> Message {
        var message = Message(
            kind,
            from: ReplicaID(UInt64(from)),
            to: ReplicaID(UInt64(to)),
            term: Term(term)
        )
        message.index = LogIndex(index)
        message.logTerm = Term(logTerm)
        message.commit = LogIndex(commit)
        message.entries = entries.enumerated().map {
            Entry(term: Term($1), index: LogIndex(index + 1 + UInt64($0)))
        }
        return message
    }
}
