import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft

/// A node's log store and state store, which lose unsynced data in a crash.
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

    /// Returns independent stores with the same contents.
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

/// A Raft scheduler with its disks, run in one thread. Each external effect is one step, and the
/// power can fail before any step.
struct TestScheduler {
    typealias Store = MemoryKeyValueStore

    struct PowerCut: Error {}
    /// The error thrown when an awaited condition never becomes true.
    struct Stuck: Error {}

    static let name = "t.example"

    let disks: Disks
    let map = PartitionMap(count: 3)
    private var scheduler: ReplicaScheduler
    private var inputs: [SchedulerInput] = []
    private var outcomes: [UInt64: CommandOutcome] = [:]
    private var nextToken: UInt64 = 1
    private var milliseconds: UInt64
    private var generator: SeededGenerator
    /// On average, one in this many writes of rows is followed by a flush.
    private let flushOneIn: UInt64
    /// The number of steps until the power fails.
    var stepsLeft = Int.max
    /// The clock of this node's gateway, which is at or after everything that a client may have
    /// seen.
    private(set) var seen = HybridTimestamp.zero
    /// A partition with three voters, two of which are simulated by `peers`.
    private let shared: PartitionID?
    /// Whether the wall clock jumps forwards and backwards, as it does when it is corrected.
    private let hasClockJumps: Bool
    /// The local time at which each entry was proposed, by partition and index.
    private(set) var proposedAt: [PartitionID: [LogIndex: UInt64]] = [:]
    private var proposed: [PartitionID: LogIndex] = [:]
    /// Returns a simulated voter's response to a message, if any.
    var peers: (Message) -> Message? = TestScheduler.agree

    /// Recovers from the disks and becomes the leader of all partitions.
    ///
    /// - Parameter shared: A partition that has two simulated remote voters.
    /// - Parameter hasClockJumps: Whether the wall clock jumps forwards and backwards.
    /// - Parameter proposedAt: The proposal times recorded before the restart.
    init(
        _ disks: Disks,
        seed: UInt64,
        flushOneIn: UInt64 = 3,
        milliseconds: UInt64 = 1_700_000_000_000,
        shared: PartitionID? = nil,
        settings: SchedulerSettings = SchedulerSettings(),
        hasClockJumps: Bool = false,
        proposedAt: [PartitionID: [LogIndex: UInt64]] = [:]
    ) throws {
        self.disks = disks
        self.shared = shared
        self.hasClockJumps = hasClockJumps
        self.proposedAt = proposedAt
        scheduler = ReplicaScheduler(
            settings: settings,
            floor: try ClockFloor.stored(in: disks.log)
        )
        self.flushOneIn = flushOneIn
        self.milliseconds = milliseconds
        generator = SeededGenerator(seed: seed)
        let root = SecretKey([UInt8](repeating: 7, count: 32))
        let ring = ClusterKeyRing.create(root: root, milliseconds: 1) { count in
            [UInt8](repeating: 9, count: count)
        }
        let factory = ReplicaFactory(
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
            scheduler.add(try factory.replica(of: log, seed: seed))
            scheduler.campaign(log.partition)
        }
        try run { host in
            var scheduler = host.scheduler
            return host.partitions.allSatisfy { scheduler.isReady($0) }
        }
    }

    var partitions: [PartitionID] { [.control, .keys] + map.all }

    /// Returns the log of every partition. Empty disks are bootstrapped first, in a single write.
    private func recoveredLogs() throws -> [MessageLog] {
        var logs = try partitions.map {
            try MessageLog.recover($0, from: disks.log, watermark: nil).log
        }
        guard logs.allSatisfy({ $0.lastIndex == .zero }) else { return logs }
        var bootstrap = Bootstrap(
            ClusterID(high: 1, low: 2),
            clock: HybridTimestamp(milliseconds: milliseconds)
        )
        for offset in logs.indices {
            let voters = logs[offset].partition == shared ? [1, 2, 3] : [1] as [UInt64]
            try bootstrap.begin(&logs[offset], voters: voters.map { ReplicaID($0) })
        }
        try disks.log.write(bootstrap.rows, sync: true)
        for offset in logs.indices { logs[offset].markDurable(logs[offset].tail) }
        return logs
    }

    // MARK: Iterations

    /// Counts one step, or throws `PowerCut` if none is left.
    private mutating func step() throws {
        guard stepsLeft > 0 else { throw PowerCut() }
        stepsLeft -= 1
    }

    /// Runs one iteration and performs its output. Returns whether there was any work.
    @discardableResult
    mutating func pass() throws -> Bool {
        let given = inputs
        inputs = []
        passTime()
        let output = try scheduler.run(given, now: WallTime(milliseconds: milliseconds))
        for watermark in output.log?.watermarks ?? [] { noteTime(of: watermark) }
        // In production the log has its own thread, so it may be written before or after the rows.
        let logIsFirst = generator.next() % 2 == 0
        if logIsFirst { try write(output.log) }
        if !output.state.isEmpty {
            try step()
            try disks.state.write(output.state, sync: false)
            if generator.next() % flushOneIn == 0 { try disks.state.flush(wait: true) }
        }
        if !logIsFirst { try write(output.log) }
        for (partition, message) in output.messages {
            if let response = peers(message) { inputs.append(.message(partition, response)) }
        }
        seen = max(seen, output.clock)
        for response in output.responses {
            guard case .command(let token, let outcome) = response else { continue }
            try step()
            outcomes[token] = outcome
        }
        return !given.isEmpty || !inputs.isEmpty || output.needsAnotherIteration
    }

    private mutating func passTime() {
        guard hasClockJumps else {
            milliseconds += 10
            return
        }
        switch generator.next() % 16 {
        case 0: milliseconds -= generator.next() % 5_000
        case 1: milliseconds += generator.next() % 5_000
        default: milliseconds += generator.next() % 3
        }
    }

    private mutating func noteTime(of watermark: WatermarkEntry) {
        let before = min(proposed[watermark.partition] ?? .zero, watermark.lastIndex)
        proposed[watermark.partition] = watermark.lastIndex
        for index in before.raw..<watermark.lastIndex.raw {
            proposedAt[watermark.partition, default: [:]][LogIndex(index + 1)] = milliseconds
        }
    }

    private mutating func write(_ batch: LogBatch?) throws {
        guard let batch else { return }
        try step()
        try disks.log.write(batch.rows, sync: batch.mustSync)
        inputs.append(.logSynced(batch: batch.id))
    }

    /// Runs iterations until a condition holds, adding a tick whenever there is no other work.
    mutating func run(until isDone: (inout Self) throws -> Bool) throws {
        for _ in 0..<5_000 {
            if try isDone(&self) { return }
            if try !pass() { inputs.append(.tick) }
        }
        throw Stuck()
    }

    mutating func put(_ input: SchedulerInput) { inputs.append(input) }

    mutating func submit(_ command: Command, to partition: PartitionID) -> UInt64 {
        defer { nextToken += 1 }
        inputs.append(.command(partition, command, after: seen, token: nextToken))
        return nextToken
    }

    /// Submits a command repeatedly until it has a definite outcome.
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
        try run { $0.outcomes[token] != nil }
        guard let outcome = outcomes[token] else { throw Stuck() }
        return outcome
    }

    func hasOutcome(_ token: UInt64) -> Bool { outcomes[token] != nil }

    // MARK: Elections and inspection

    /// Simulates another replica becoming the leader, with a log that diverges after `index`.
    mutating func follow(_ partition: PartitionID, behind index: LogIndex) throws {
        let (term, last) = inspect(partition) {
            ($0.raft.term.next, $0.raft.reader.term(at: index))
        }
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: term)
        append.index = index
        if case .term(let known) = last { append.logTerm = known }
        append.entries = [Entry(term: term, index: index.next)]
        inputs.append(.message(partition, append))
        try pass()
    }

    mutating func campaign(_ partition: PartitionID) { scheduler.campaign(partition) }

    func inspect<Result>(_ partition: PartitionID, _ body: (PartitionReplica) -> Result) -> Result {
        var scheduler = scheduler
        return scheduler.with(partition) { body($0) }!
    }

    /// Returns the response of a voter that stores every entry and grants every vote.
    static func agree(_ message: Message) -> Message? {
        let kind: MessageKind
        switch message.kind {
        case .preVote: kind = .preVoteResponse
        case .vote: kind = .voteResponse
        case .append: kind = .appendResponse
        case .heartbeat: kind = .heartbeatResponse
        default: return nil
        }
        var response = Message(kind, from: message.to, to: message.from, term: message.term)
        response.context = message.context
        if message.kind == .append { response.index = message.entries.last?.index ?? message.index }
        return response
    }

    // MARK: Inspection

    func reader(_ partition: PartitionID) -> StateReader {
        StateReader(.first(of: partition), disks.state)
    }

    func home(of id: some ByteStringRepresentable) -> StateReader {
        reader(map.hashPartition(of: id))
    }

    /// Runs iterations until every message has reached its target and every data partition has
    /// keys.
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
            guard keys >= SchedulerSettings().keysLow else { return false }
        }
        return true
    }

    /// Returns every fact in the logs, in log order for each partition.
    func recorded() throws -> [(partition: PartitionID, fact: Fact)] {
        var facts: [(partition: PartitionID, fact: Fact)] = []
        for partition in partitions {
            let log = try MessageLog.recover(partition, from: disks.log, watermark: nil).log
            let range = log.firstIndex..<log.lastIndex.next
            guard !range.isEmpty else { continue }
            for entry in try log.entries(range, maxBytes: .max) {
                facts += try ApplyInput(entry).facts.map { (partition, $0) }
            }
        }
        return facts
    }
}
