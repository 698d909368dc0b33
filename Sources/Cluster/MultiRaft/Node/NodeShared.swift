import Homeserver
import Partitions
import Primitives
import Projections
import Synchronization

/// The thread-safe state that a node's threads share, including pending callbacks, applied indexes,
/// faults and clocks.
final class NodeShared: Sendable {
    private struct State: Sendable {
        var tokens = ResponseTokens(bootEpoch: 0)
        var commands: [UInt64: @Sendable (CommandOutcome) -> Void] = [:]
        var reads: [UInt64: @Sendable (LogIndex?) -> Void] = [:]
    }
    private struct Unflushed: Sendable {
        var entries = 0
        var bytes = 0
    }

    let homes = AccountHomeCache()
    private let waiting = Mutex(State())
    private let applied = Mutex<[PartitionID: LogIndex]>([:])
    private let rows = Mutex(Unflushed())
    private let rowSpaces = Mutex(RowSpaces())
    private let partitionFaults = Mutex<[PartitionID: PartitionFault]>([:])
    private let clocks = Mutex(Clocks())
    /// A box for a closure. A closure stored directly in a generic container would gain another
    /// reabstraction thunk on every read.
    private struct Hook: Sendable {
        let run: @Sendable () -> Void
    }
    private let keyRows = Mutex<Hook?>(nil)
    private struct KeyRingHandler: Sendable {
        let put: @Sendable (PeerMessage) -> Void
    }
    private let keyRingHandler = Mutex<KeyRingHandler?>(nil)
    private struct LimitHandler: Sendable {
        let record: @Sendable (SpentLimit) -> Void
    }
    private let limits = Mutex<LimitHandler?>(nil)
    private struct PresenceHandler: Sendable {
        let handle: @Sendable (PeerPresence) -> Void
    }
    private let presence = Mutex<PresenceHandler?>(nil)
    /// The entries that startup must still replay.
    private let replay = Mutex(ReplayProgress())
    /// Returns random bytes from the kernel on every call, so that no sequence can repeat.
    let random: @Sendable (Int) -> [UInt8]
    private let observedClock = Atomic<UInt64>(0)
    private let nodeID = Atomic<UInt32>(0)
    private let durableFloor = Atomic<UInt64>(0)
    private let steps = Atomic<UInt64>(0)
    private let running = Mutex<Command?>(nil)
    private let history = Mutex<Timeline?>(nil)
    private let locations = Mutex(Topology.none)
    private let level = Atomic(FeatureLevel.lowest.raw)
    let leases = RowSpaceLeases()

    init(entropy: @escaping @Sendable (Int) -> [UInt8]) { random = entropy }

    /// Returns a boot epoch for a start on empty disks, where the number of earlier starts is
    /// unknown and responses to one of them may still be in flight. The result is higher than any
    /// counted boot epoch.
    func randomBootEpoch() -> UInt64 {
        1 << 22 | random(3).reduce(0) { $0 << 8 | UInt64($1) } >> 2
    }

    /// Sets the boot epoch of request tokens. Call it once, before registering any request that is
    /// sent to other nodes.
    func begin(bootEpoch: UInt64) {
        waiting.withLock { $0.tokens = ResponseTokens(bootEpoch: bootEpoch) }
    }

    /// The ID of this node, or 0 until it has been read from disk.
    var node: NodeID {
        get { NodeID(nodeID.load(ordering: .acquiring)) }
        set { nodeID.store(newValue.raw, ordering: .releasing) }
    }

    /// The tokens with which other nodes respond to this node's scheduler.
    var schedulerTokens: ResponseTokens { waiting.withLock { $0.tokens.forScheduler } }

    // MARK: Gateway clock

    /// A timestamp at or after that of every row and response that was visible on this node. Each
    /// command carries it, so that an effect is ordered after its cause on any partition.
    var clock: HybridTimestamp { HybridTimestamp(observedClock.load(ordering: .acquiring)) }

    /// This node's durable clock floor.
    var floor: HybridTimestamp { HybridTimestamp(durableFloor.load(ordering: .acquiring)) }

    func setFloor(_ floor: HybridTimestamp) {
        durableFloor.store(floor.raw, ordering: .releasing)
    }

    /// The number of steps that the scheduler has completed since startup.
    var schedulerSteps: UInt64 { steps.load(ordering: .relaxed) }

    /// The command that the scheduler is executing, if any.
    var runningCommand: Command? {
        get { running.withLock { $0 } }
        set { running.withLock { $0 = newValue } }
    }

    /// Shows the watchdog that the scheduler is making progress. Call it between potentially slow
    /// operations.
    func recordStep() { steps.add(1, ordering: .relaxed) }

    func observe(_ clock: HybridTimestamp) {
        observedClock.max(clock.raw, ordering: .acquiringAndReleasing)
    }

    func onKeyRowsChange(_ run: @escaping @Sendable () -> Void) {
        keyRows.withLock { $0 = Hook(run: run) }
    }

    func keyRowsChanged() {
        let hook = keyRows.withLock { $0 }
        hook?.run()
    }

    func onKeyRingMessage(_ put: @escaping @Sendable (PeerMessage) -> Void) {
        keyRingHandler.withLock { $0 = KeyRingHandler(put: put) }
    }

    func receiveKeyRingMessage(_ message: PeerMessage) {
        let box = keyRingHandler.withLock { $0 }
        box?.put(message)
    }

    func onLimitUsage(_ record: @escaping @Sendable (SpentLimit) -> Void) {
        limits.withLock { $0 = LimitHandler(record: record) }
    }

    func record(_ spent: SpentLimit) {
        let count = limits.withLock { $0 }
        count?.record(spent)
    }

    func onPresenceMessage(_ handle: @escaping @Sendable (PeerPresence) -> Void) {
        presence.withLock { $0 = PresenceHandler(handle: handle) }
    }

    func record(_ update: PeerPresence) {
        let listener = presence.withLock { $0 }
        listener?.handle(update)
    }

    var topology: Topology {
        get { locations.withLock { $0 } }
        set { locations.withLock { $0 = newValue } }
    }

    var featureLevel: FeatureLevel { FeatureLevel(level.load(ordering: .acquiring)) }

    func raiseFeatureLevel(to found: FeatureLevel) {
        level.max(found.raw, ordering: .acquiringAndReleasing)
    }

    func setTimeline(_ timeline: Timeline) { history.withLock { $0 = timeline } }
    var timeline: Timeline {
        guard let known = history.withLock({ $0 }) else {
            preconditionFailure("the timeline was read before the node started")
        }
        return known
    }

    func mintCommandID() -> CommandID {
        var reader = ByteReader(random(16))
        guard let high = try? reader.u64(), let low = try? reader.u64() else {
            preconditionFailure("the random source returned fewer than 16 bytes")
        }
        return CommandID(high: high, low: low)
    }

    func register(command done: @escaping @Sendable (CommandOutcome) -> Void) -> UInt64 {
        waiting.withLock {
            let token = $0.tokens.take()
            $0.commands[token] = done
            return token
        }
    }

    func register(read done: @escaping @Sendable (LogIndex?) -> Void) -> UInt64 {
        waiting.withLock {
            let token = $0.tokens.take()
            $0.reads[token] = done
            return token
        }
    }

    func complete(_ responses: [SchedulerResponse]) {
        guard !responses.isEmpty else { return }
        var due: [@Sendable () -> Void] = []
        due.reserveCapacity(responses.count)
        waiting.withLock { state in
            for complete in responses {
                switch complete {
                case .command(let token, let outcome):
                    if let done = state.commands.removeValue(forKey: token) {
                        due.append { done(outcome) }
                    }
                case .read(let token, let index):
                    if let done = state.reads.removeValue(forKey: token) {
                        due.append { done(index) }
                    }
                }
            }
        }
        for complete in due { complete() }
    }

    func completeAll(_ outcome: CommandOutcome) {
        let (commands, reads) = waiting.withLock { state in
            defer {
                state.commands = [:]
                state.reads = [:]
            }
            return (state.commands, state.reads)
        }
        for (_, done) in commands { done(outcome) }
        for (_, done) in reads { done(nil) }
    }

    /// Discards all pending callbacks without calling them.
    func abandonAll() {
        waiting.withLock { state in
            state.commands = [:]
            state.reads = [:]
        }
    }

    func setApplied(_ partition: PartitionID, _ index: LogIndex) {
        applied.withLock { $0[partition] = index }
    }
    func applied(_ partition: PartitionID) -> LogIndex {
        applied.withLock { $0[partition] ?? .zero }
    }
    func positions() -> [PartitionID: LogIndex] { applied.withLock { $0 } }

    /// The faults of the partitions that are out of service on this node.
    var faults: [PartitionID: PartitionFault] { partitionFaults.withLock { $0 } }

    func record(_ faults: [PartitionFault]) {
        guard !faults.isEmpty else { return }
        partitionFaults.withLock { for fault in faults { $0[fault.partition] = fault } }
    }

    /// Omits the roles and IP rules of partitions that are out of service. A new replica replays
    /// values that were revoked long ago, and publishes the current ones when it enters service.
    func publishable(_ batches: [AppliedChanges]) -> [AppliedChanges] {
        var batches = batches
        let faults = faults
        for index in batches.indices where faults[batches[index].partition] != nil {
            batches[index].changes.removeAll(where: \.replacesAccess)
        }
        return batches
    }

    /// Returns a partition to service.
    func clearFault(_ partition: PartitionID) { partitionFaults.withLock { $0[partition] = nil } }

    // MARK: Closed timestamps and clock skew

    private struct Clocks: Sendable {
        var closed: [PartitionID: HybridTimestamp] = [:]
        var refused: [NodeID: RefusedClock] = [:]
        var aheadMilliseconds: Int64?
    }

    private let clockSkew = Atomic<Int64>(0)
    /// The offset of the majority's clocks from this node's clock if the skew is large, and
    /// otherwise 0.
    var clockSkewMilliseconds: Int64 { clockSkew.load(ordering: .relaxed) }

    func recordClocks(of output: SchedulerOutput) {
        guard
            !output.closed.isEmpty || !output.refusedClocks.isEmpty
                || output.aheadMilliseconds != nil
        else { return }
        if let ahead = output.aheadMilliseconds { clockSkew.store(ahead, ordering: .relaxed) }
        clocks.withLock { clocks in
            for (partition, clock) in output.closed { clocks.closed[partition] = clock }
            for refused in output.refusedClocks { clocks.refused[refused.replica.node] = refused }
            if let ahead = output.aheadMilliseconds, ahead != 0 { clocks.aheadMilliseconds = ahead }
        }
    }

    func closed(_ partition: PartitionID) -> HybridTimestamp {
        clocks.withLock { $0.closed[partition] ?? .zero }
    }

    /// Discards the closed timestamp of a partition whose rows are being rebuilt.
    func resetClosedTimestamp(_ partition: PartitionID) {
        clocks.withLock { $0.closed[partition] = nil }
    }

    func takeClockSkewReport() -> ClockSkewReport {
        clocks.withLock { clocks in
            defer {
                clocks.refused = [:]
                clocks.aheadMilliseconds = nil
            }
            return ClockSkewReport(
                refused: clocks.refused.sorted { $0.key < $1.key }.map(\.value),
                aheadMilliseconds: clocks.aheadMilliseconds
            )
        }
    }

    // MARK: Staleness

    private let freshness = Mutex<[PartitionID: MonotonicTime]>([:])
    private let unreachable = Mutex<Set<PartitionID>>([])
    /// The lag of each replica, in milliseconds, at a time shortly after the start.
    let initialLags = Mutex<([PartitionID: UInt64], MonotonicTime)>(([:], .zero))
    private let behind = Mutex<Set<PartitionID>>([])
    private let hasOthers = Atomic(true)
    private let otherNodes = Mutex<[NodeID]>([])

    /// The other nodes that have replicas of this node's partitions.
    var others: [NodeID] {
        get { otherNodes.withLock { $0 } }
        set {
            otherNodes.withLock { $0 = newValue }
            hasOthers.store(!newValue.isEmpty, ordering: .releasing)
        }
    }

    /// Whether no other node has replicas of this node's partitions. It is false until that is
    /// known.
    var isSingleNode: Bool { !hasOthers.load(ordering: .acquiring) }

    func recordUpToDate(_ partition: PartitionID, at time: MonotonicTime) {
        freshness.withLock { $0[partition] = max($0[partition] ?? .zero, time) }
    }

    var upToDateAt: [PartitionID: MonotonicTime] { freshness.withLock { $0 } }

    var unreachablePartitions: Set<PartitionID> {
        get { unreachable.withLock { $0 } }
        set { unreachable.withLock { $0 = newValue } }
    }

    var partitionsBehind: Set<PartitionID> {
        get { behind.withLock { $0 } }
        set { behind.withLock { $0 = newValue } }
    }

    /// The location of each partition's rows. It is set before the first replica is opened, and
    /// changes only when a replica is replaced or installs a Raft snapshot.
    var spaces: RowSpaces {
        get { rowSpaces.withLock { $0 } }
        set { rowSpaces.withLock { $0 = newValue } }
    }

    func beginReplay(_ entries: UInt64) {
        replay.withLock { $0 = ReplayProgress(entries: entries, remaining: entries) }
    }
    func endReplay() { replay.withLock { $0.remaining = 0 } }
    var replayProgress: ReplayProgress { replay.withLock { $0 } }

    func recordApplied(_ entries: Int, bytes: Int) {
        guard entries > 0 else { return }
        replay.withLock { $0.remaining -= min($0.remaining, UInt64(entries)) }
        rows.withLock {
            $0.entries += entries
            $0.bytes += bytes
        }
    }
    func unflushed() -> (entries: Int, bytes: Int) { rows.withLock { ($0.entries, $0.bytes) } }
    func resetUnflushed() { rows.withLock { $0 = Unflushed() } }
}

/// The progress of replaying, at startup, the log entries that the state store does not yet
/// contain.
package struct ReplayProgress: Sendable {
    package var entries: UInt64
    package var remaining: UInt64

    package init(entries: UInt64 = 0, remaining: UInt64 = 0) {
        self.entries = entries
        self.remaining = remaining
    }
}
