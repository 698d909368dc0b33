import Encryption
import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft

/// The two stores of a node, as the power leaves them.
struct Disks {
    let log: MemoryKeyValueStore
    let state: MemoryKeyValueStore

    init() {
        log = MemoryKeyValueStore(families: LogFamilies.all + [.default], durability: .synced)
        state = MemoryKeyValueStore(families: [.state], durability: .noWAL())
    }

    private init(_ log: MemoryKeyValueStore, _ state: MemoryKeyValueStore) {
        self.log = log
        self.state = state
    }

    /// Stores of their own that hold the same.
    func copy(_ name: String) throws -> Disks {
        try log.checkpoint(to: name)
        try state.checkpoint(to: name)
        return Disks(try log.openCheckpoint(name), try state.openCheckpoint(name))
    }

    func crash() {
        log.crash()
        state.crash()
    }
}

/// A host and its disks in one thread. What it does to the world are steps, and the power may fail
/// before any of them.
struct TestHost {
    typealias Store = MemoryKeyValueStore

    struct PowerCut: Error {}
    /// What was waited for never came.
    struct Stuck: Error {}

    static let name = "t.example"

    let disks: Disks
    let map = PartitionMap(count: 3)
    private var turn: HostTurn
    private var inputs: [HostInput] = []
    private var answers: [UInt64: CommandOutcome] = [:]
    private var nextToken: UInt64 = 1
    private var milliseconds: UInt64
    private var generator: SeededGenerator
    /// One in so many writes of rows is followed by a flush.
    private let flushOneIn: UInt64
    /// Steps until the power fails.
    var stepsLeft = Int.max
    /// The clock of this host's gateway: at or past all that a client may have seen.
    private(set) var seen = HybridTimestamp.zero
    /// A partition of three voters, whose other two are played by `peers`.
    private let shared: PartitionID?
    /// Time jumps to and fro, as it does on machines that are set right.
    private let isRestless: Bool
    /// Local time when each record was proposed, by partition and index.
    private(set) var proposedAt: [PartitionID: [LogIndex: UInt64]] = [:]
    private var proposed: [PartitionID: LogIndex] = [:]
    /// What another voter answers, if anything.
    var peers: (Message) -> Message? = TestHost.agree

    /// Recovers what is on the disks and leads all partitions.
    ///
    /// - Parameters:
    ///   - shared: A partition that has two voters elsewhere.
    ///   - isRestless: Whether time jumps to and fro.
    ///   - proposedAt: What the host before this one knew.
    init(
        _ disks: Disks,
        seed: UInt64,
        flushOneIn: UInt64 = 3,
        milliseconds: UInt64 = 1_700_000_000_000,
        shared: PartitionID? = nil,
        settings: HostSettings = HostSettings(),
        isRestless: Bool = false,
        proposedAt: [PartitionID: [LogIndex: UInt64]] = [:]
    ) throws {
        self.disks = disks
        self.shared = shared
        self.isRestless = isRestless
        self.proposedAt = proposedAt
        turn = HostTurn(settings: settings, floor: try ClockFloor.stored(in: disks.log))
        self.flushOneIn = flushOneIn
        self.milliseconds = milliseconds
        generator = SeededGenerator(seed: seed)
        let root = SecretKey([UInt8](repeating: 7, count: 32))
        let ring = ClusterRing.create(root: root, milliseconds: 1) { count in
            [UInt8](repeating: 9, count: count)
        }
        let maker = ReplicaMaker(
            map: map,
            rows: disks.state,
            keys: KeyDirectory(store: disks.state, ring: ring),
            server: ServerName(trusted: Self.name)
        )
        for log in try recoveredLogs() {
            proposed[log.partition] = log.lastIndex
            let seed = (0..<4).flatMap { _ in
                withUnsafeBytes(of: generator.next()) { Array($0) }
            }
            turn.add(try maker.replica(of: log, seed: seed))
            turn.campaign(log.partition)
        }
        try run { host in
            var turn = host.turn
            return host.partitions.allSatisfy { turn.isReady($0) }
        }
    }

    var partitions: [PartitionID] { [.control, .keys] + map.all }

    /// The log of every partition. New disks are founded first: that is one step too.
    private func recoveredLogs() throws -> [MessageLog] {
        var logs = try partitions.map {
            try MessageLog.recover($0, from: disks.log, mark: nil).log
        }
        guard logs.allSatisfy({ $0.lastIndex == .zero }) else { return logs }
        var founding = Founding(
            ClusterID(high: 1, low: 2),
            clock: HybridTimestamp(milliseconds: milliseconds)
        )
        for place in logs.indices {
            let voters = logs[place].partition == shared ? [1, 2, 3] : [1] as [UInt64]
            try founding.begin(&logs[place], voters: voters.map { ReplicaID($0) })
        }
        try disks.log.write(founding.rows, sync: true)
        for place in logs.indices { logs[place].markDurable(logs[place].tail) }
        return logs
    }

    // MARK: Turns

    /// The power may fail before what follows.
    private mutating func step() throws {
        guard stepsLeft > 0 else { throw PowerCut() }
        stepsLeft -= 1
    }

    /// One turn and what it owes. Returns whether anything was to be done.
    @discardableResult
    mutating func pass() throws -> Bool {
        let given = inputs
        inputs = []
        passTime()
        let output = try turn.run(given, now: WallTime(milliseconds: milliseconds))
        for mark in output.log?.marks ?? [] { noteTime(of: mark) }
        // The log has a thread of its own: it may be done before the rows are written, or after.
        let logIsFirst = generator.next() % 2 == 0
        if logIsFirst { try write(output.log) }
        if !output.state.isEmpty {
            try step()
            try disks.state.write(output.state, sync: false)
            if generator.next() % flushOneIn == 0 { try disks.state.flush(wait: true) }
        }
        if !logIsFirst { try write(output.log) }
        for (partition, message) in output.messages {
            if let answer = peers(message) { inputs.append(.message(partition, answer)) }
        }
        seen = max(seen, output.clock)
        for answer in output.answers {
            guard case .command(let token, let outcome) = answer else { continue }
            try step()
            answers[token] = outcome
        }
        return !given.isEmpty || !inputs.isEmpty || output.wantsTurn
    }

    private mutating func passTime() {
        guard isRestless else {
            milliseconds += 10
            return
        }
        switch generator.next() % 16 {
        case 0: milliseconds -= generator.next() % 5_000
        case 1: milliseconds += generator.next() % 5_000
        default: milliseconds += generator.next() % 3
        }
    }

    private mutating func noteTime(of mark: MarkEntry) {
        let before = min(proposed[mark.partition] ?? .zero, mark.lastIndex)
        proposed[mark.partition] = mark.lastIndex
        for index in before.raw..<mark.lastIndex.raw {
            proposedAt[mark.partition, default: [:]][LogIndex(index + 1)] = milliseconds
        }
    }

    private mutating func write(_ batch: LogBatch?) throws {
        guard let batch else { return }
        try step()
        try disks.log.write(batch.rows, sync: batch.mustSync)
        inputs.append(.logSynced(batch: batch.id))
    }

    /// Turns until something holds; time passes while there is nothing else to do.
    mutating func run(until isDone: (inout Self) throws -> Bool) throws {
        for _ in 0..<5_000 {
            if try isDone(&self) { return }
            if try !pass() { inputs.append(.tick) }
        }
        throw Stuck()
    }

    mutating func put(_ input: HostInput) { inputs.append(input) }

    mutating func submit(_ command: Command, to partition: PartitionID) -> UInt64 {
        defer { nextToken += 1 }
        inputs.append(.command(partition, command, after: seen, token: nextToken))
        return nextToken
    }

    /// A command's outcome, asked for again while there is none to be had.
    mutating func perform(_ command: Command, in partition: PartitionID) throws -> CommandOutcome {
        while true {
            let token = submit(command, to: partition)
            switch try outcome(of: token) {
            case .unavailable, .outcomeUnknown: continue
            case let settled: return settled
            }
        }
    }

    mutating func outcome(of token: UInt64) throws -> CommandOutcome {
        try run { $0.answers[token] != nil }
        guard let outcome = answers[token] else { throw Stuck() }
        return outcome
    }

    func isAnswered(_ token: UInt64) -> Bool { answers[token] != nil }

    // MARK: Leaders

    /// Another replica, with a log of its own from behind `index` on, is heard to lead.
    mutating func follow(_ partition: PartitionID, behind index: LogIndex) throws {
        let (term, last) = look(partition) { ($0.raft.term.next, $0.raft.reader.term(at: index)) }
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: term)
        append.index = index
        if case .term(let known) = last { append.logTerm = known }
        append.entries = [Entry(term: term, index: index.next)]
        inputs.append(.message(partition, append))
        try pass()
    }

    mutating func campaign(_ partition: PartitionID) { turn.campaign(partition) }

    func look<Result>(_ partition: PartitionID, _ body: (PartitionReplica) -> Result) -> Result {
        var turn = turn
        return turn.with(partition) { body($0) }!
    }

    /// A voter that has all it is sent on its disk and votes for whoever asks.
    static func agree(_ message: Message) -> Message? {
        let kind: MessageKind
        switch message.kind {
        case .preVote: kind = .preVoteResponse
        case .vote: kind = .voteResponse
        case .append: kind = .appendResponse
        case .heartbeat: kind = .heartbeatResponse
        default: return nil
        }
        var answer = Message(kind, from: message.to, to: message.from, term: message.term)
        answer.context = message.context
        if message.kind == .append { answer.index = message.entries.last?.index ?? message.index }
        return answer
    }

    // MARK: Looking

    func reader(_ partition: PartitionID) -> StateReader {
        StateReader(.first(of: partition), disks.state)
    }

    func home(of id: some ByteStringRepresentable) -> StateReader { reader(map.partition(of: id)) }

    /// Turns until every message has reached its target and every partition has keys.
    mutating func settle() throws { try run { try $0.isSettled() } }

    private func isSettled() throws -> Bool {
        guard inputs.isEmpty else { return false }
        for source in partitions {
            let from = reader(source)
            for target in partitions {
                let sent = try from.counter(from.keys.outboxNext(target))
                let to = reader(target)
                guard try to.counter(to.keys.inboxSequence(source)) == sent else { return false }
            }
            guard map.all.contains(source) else { continue }
            let keys = try from.keyBlock().ranges.reduce(0) { $0 + $1.count }
            guard keys >= HostSettings().keysLow else { return false }
        }
        return true
    }

    /// Every fact that was ever recorded, in the order of each partition's log.
    func recorded() throws -> [(partition: PartitionID, fact: Fact)] {
        var facts: [(partition: PartitionID, fact: Fact)] = []
        for partition in partitions {
            let log = try MessageLog.recover(partition, from: disks.log, mark: nil).log
            let range = log.firstIndex..<log.lastIndex.next
            guard !range.isEmpty else { continue }
            for entry in try log.entries(range, maxBytes: .max) {
                facts += try FoldInput(entry).facts.map { (partition, $0) }
            }
        }
        return facts
    }
}
