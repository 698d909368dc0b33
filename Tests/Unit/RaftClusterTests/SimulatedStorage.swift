import Primitives
import Raft
import RaftTestSupport

/// The log and state machine storage of one simulated replica, including what survives a crash.
protocol SimulatedStorage {
    associatedtype Log: LogReader
    /// An append task that is being written to disk.
    associatedtype Write

    /// Creates the storage of one replica.
    ///
    /// - Parameter founders: The initial voters of the group.
    /// - Parameter isEarly: Whether the log exposes writes before they are durable.
    init(_ id: ReplicaID, founders: [ReplicaID], showsWritesEarly isEarly: Bool) throws

    /// The state that is known to be durable.
    var stored: (hardState: HardState, last: LogIndex) { get }
    var applied: LogIndex { get }

    /// Returns a command that is unique to `number`.
    static func command(_ number: UInt64, bytes: Int) -> [UInt8]

    mutating func start(_ settings: RaftSettings) throws -> RaftNode<Log>
    func begin(_ task: AppendTask, in node: inout RaftNode<Log>) throws -> Write
    mutating func finish(_ write: Write, syncs: Bool, in node: inout RaftNode<Log>) throws
    /// Applies an entry and returns whether it changed the membership.
    mutating func apply(_ entry: Entry, in node: inout RaftNode<Log>) throws -> Bool
    /// Makes everything applied so far survive a crash.
    mutating func flush() throws
    mutating func crash()

    /// Returns a digest of an applied entry that must be equal on all replicas.
    func proof(of index: LogIndex, in node: RaftNode<Log>) throws -> [UInt8]
    /// Replaces the state machine with the state of a snapshot.
    mutating func install(_ snapshot: SnapshotMetadata)
    /// Trims the log up to the state that would survive a crash, leaving `rest` entries.
    mutating func compact(leaving rest: UInt64, in node: inout RaftNode<Log>)
}

/// An in-memory log with snapshots, which exercises parts of the Raft core that the production log
/// does not use yet.
struct MemoryStorage: SimulatedStorage {
    private var disk = MemoryLog()
    /// The writes that are complete but not synced. They contain only commit indexes.
    private var unsynced: [AppendTask] = []
    private(set) var applied = LogIndex.zero
    private var flushed = LogIndex.zero
    /// The configuration after each applied membership change.
    private var configurations: [(index: LogIndex, configuration: VoterConfiguration)]
    private let showsWritesEarly: Bool

    init(_ id: ReplicaID, founders: [ReplicaID], showsWritesEarly isEarly: Bool) {
        // A new replica reads the log from the start, so it also begins with the initial voters.
        configurations = [(.zero, VoterConfiguration(voters: founders))]
        showsWritesEarly = isEarly
    }

    var stored: (hardState: HardState, last: LogIndex) {
        (disk.hardState ?? HardState(), disk.lastIndex)
    }

    static func command(_ number: UInt64, bytes: Int) -> [UInt8] {
        withUnsafeBytes(of: number.bigEndian) { Array($0) } + [UInt8](repeating: 0, count: bytes)
    }

    private func configuration(at index: LogIndex) -> VoterConfiguration {
        configurations.last { $0.index <= index }!.configuration
    }

    mutating func start(_ settings: RaftSettings) throws -> RaftNode<MemoryLog> {
        applied = flushed
        return try RaftNode(
            settings: settings,
            hardState: disk.hardState,
            configuration: configuration(at: flushed),
            applied: flushed,
            log: disk
        )
    }

    func begin(_ task: AppendTask, in node: inout RaftNode<MemoryLog>) -> AppendTask {
        if showsWritesEarly { node.reader.write(task) }
        return task
    }

    mutating func finish(
        _ task: AppendTask,
        syncs: Bool,
        in node: inout RaftNode<MemoryLog>
    ) {
        unsynced.append(task)
        if !showsWritesEarly { node.reader.write(task) }
        guard syncs else { return }
        for waiting in unsynced { disk.write(waiting) }
        unsynced = []
    }

    mutating func apply(_ entry: Entry, in node: inout RaftNode<MemoryLog>) -> Bool {
        applied = entry.index
        guard entry.kind != .normal, let change = try? ConfigurationChange(entry),
            let changed = try? node.applyConfigurationChange(change)
        else { return false }
        configurations.append((entry.index, changed))
        return true
    }

    mutating func flush() { flushed = applied }

    mutating func crash() {
        unsynced = []
        configurations.removeAll { $0.index > flushed }
        applied = flushed
    }

    func proof(of index: LogIndex, in node: RaftNode<MemoryLog>) -> [UInt8] { [] }

    mutating func install(_ snapshot: SnapshotMetadata) {
        applied = snapshot.index
        flushed = snapshot.index
        configurations.removeAll { $0.index >= snapshot.index }
        configurations.append((snapshot.index, snapshot.configuration))
    }

    mutating func compact(leaving rest: UInt64, in node: inout RaftNode<MemoryLog>) {
        guard flushed > disk.base.index, flushed <= disk.lastIndex,
            case .term(let term) = disk.term(at: flushed)
        else { return }
        let snapshot = SnapshotMetadata(
            index: flushed,
            term: term,
            configuration: configuration(at: flushed)
        )
        node.reader.newestSnapshot = snapshot
        disk.newestSnapshot = snapshot
        let end = LogIndex(flushed.raw - rest % flushed.raw)
        node.reader.compact(to: end)
        disk.compact(to: end)
    }
}
