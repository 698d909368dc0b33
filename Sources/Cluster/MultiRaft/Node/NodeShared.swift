import Homeserver
import Partitions
import Primitives
import Projections
import Synchronization

/// What threads of a node share: who waits for which answer, and how far each partition is.
final class NodeShared: Sendable {
    private struct State: Sendable {
        var tokens = AnswerTokens(incarnation: 0)
        var commands: [UInt64: @Sendable (CommandOutcome) -> Void] = [:]
        var reads: [UInt64: @Sendable (LogIndex?) -> Void] = [:]
    }
    private struct Unflushed: Sendable {
        var entries = 0
        var bytes = 0
    }

    private let waiting = Mutex(State())
    private let applied = Mutex<[PartitionID: LogIndex]>([:])
    private let rows = Mutex(Unflushed())
    private let places = Mutex(RowSpaces())
    private let faulty = Mutex<[PartitionID: PartitionFault]>([:])
    private let clocks = Mutex(Clocks())
    /// A closure read from a generic container directly would be wrapped once more at each read.
    private struct Hook: Sendable {
        let run: @Sendable () -> Void
    }
    private let keyRows = Mutex<Hook?>(nil)
    private struct MailBox: Sendable {
        let put: @Sendable (PeerMessage) -> Void
    }
    private let ringMail = Mutex<MailBox?>(nil)
    private struct Count: Sendable {
        let note: @Sendable (SpentLimit) -> Void
    }
    private let limits = Mutex<Count?>(nil)
    private struct Ear: Sendable {
        let hear: @Sendable (PeerPresence) -> Void
    }
    private let presence = Mutex<Ear?>(nil)
    /// Entries that a start must still fold.
    private let replay = Mutex(ReplayProgress())
    /// From the kernel, each time: nothing that was drawn can be drawn again.
    let random: @Sendable (Int) -> [UInt8]
    private let seen = Atomic<UInt64>(0)
    private let own = Atomic<UInt32>(0)
    private let durableFloor = Atomic<UInt64>(0)
    private let steps = Atomic<UInt64>(0)
    private let running = Mutex<Command?>(nil)
    private let history = Mutex<Incarnation?>(nil)

    init(entropy: @escaping @Sendable (Int) -> [UInt8]) { random = entropy }

    /// For a start on empty disks, which cannot know how many there were before: answers to one of those may
    /// still be on their way. No count gets so far.
    func uncountedIncarnation() -> UInt64 {
        1 << 22 | random(3).reduce(0) { $0 << 8 | UInt64($1) } >> 2
    }

    /// To be called once, before anything is registered that other nodes hear of.
    func begin(incarnation: UInt64) {
        waiting.withLock { $0.tokens = AnswerTokens(incarnation: incarnation) }
    }

    /// Which node this is; 0 before its disks have said so.
    var node: NodeID {
        get { NodeID(own.load(ordering: .acquiring)) }
        set { own.store(newValue.raw, ordering: .releasing) }
    }

    /// Under which other nodes answer this node's host.
    var hostNumbers: AnswerTokens { waiting.withLock { $0.tokens.ofHost } }

    // MARK: The clock of this node's gateway

    /// At or past the clock of every row and answer that anybody here may have seen. It goes with
    /// each command, so that what follows from something is recorded after it, on any partition.
    var clock: HybridTimestamp { HybridTimestamp(seen.load(ordering: .acquiring)) }

    /// This node's clock floor, as it is on disk.
    var floor: HybridTimestamp { HybridTimestamp(durableFloor.load(ordering: .acquiring)) }

    func noteFloor(_ floor: HybridTimestamp) {
        durableFloor.store(floor.raw, ordering: .releasing)
    }

    /// What the host has finished since the start.
    var hostSteps: UInt64 { steps.load(ordering: .relaxed) }

    /// The command that the host is executing, if any.
    var runningCommand: Command? {
        get { running.withLock { $0 } }
        set { running.withLock { $0 = newValue } }
    }

    func noteStep() { steps.add(1, ordering: .relaxed) }

    func observe(_ clock: HybridTimestamp) { seen.max(clock.raw, ordering: .acquiringAndReleasing) }

    func whenKeyRowsMove(_ run: @escaping @Sendable () -> Void) {
        keyRows.withLock { $0 = Hook(run: run) }
    }

    func keyRowsMoved() {
        let hook = keyRows.withLock { $0 }
        hook?.run()
    }

    func whenRingMailComes(_ put: @escaping @Sendable (PeerMessage) -> Void) {
        ringMail.withLock { $0 = MailBox(put: put) }
    }

    func ringMailCame(_ message: PeerMessage) {
        let box = ringMail.withLock { $0 }
        box?.put(message)
    }

    func whenSpent(_ note: @escaping @Sendable (SpentLimit) -> Void) {
        limits.withLock { $0 = Count(note: note) }
    }

    func note(_ spent: SpentLimit) {
        let count = limits.withLock { $0 }
        count?.note(spent)
    }

    func whenPresenceComes(_ hear: @escaping @Sendable (PeerPresence) -> Void) {
        presence.withLock { $0 = Ear(hear: hear) }
    }

    func note(_ letter: PeerPresence) {
        let ear = presence.withLock { $0 }
        ear?.hear(letter)
    }

    func setIncarnation(_ incarnation: Incarnation) { history.withLock { $0 = incarnation } }
    var incarnation: Incarnation {
        guard let known = history.withLock({ $0 }) else {
            preconditionFailure("a node knows its cluster once it has started")
        }
        return known
    }

    func mintCommandID() -> CommandID {
        var reader = ByteReader(random(16))
        guard let high = try? reader.u64(), let low = try? reader.u64() else {
            preconditionFailure("16 bytes hold two numbers")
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

    func answer(_ answers: [HostAnswer]) {
        guard !answers.isEmpty else { return }
        var due: [@Sendable () -> Void] = []
        due.reserveCapacity(answers.count)
        waiting.withLock { state in
            for answer in answers {
                switch answer {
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
        for answer in due { answer() }
    }

    func answerAll(_ outcome: CommandOutcome) {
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

    /// Forgets who waits, and tells nobody.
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

    /// Partitions that are out of service here, and why.
    var faults: [PartitionID: PartitionFault] { faulty.withLock { $0 } }

    func note(_ faults: [PartitionFault]) {
        guard !faults.isEmpty else { return }
        faulty.withLock { for fault in faults { $0[fault.partition] = fault } }
    }

    /// A partition is served again.
    func mend(_ partition: PartitionID) { faulty.withLock { $0[partition] = nil } }

    // MARK: Time on other nodes

    private struct Clocks: Sendable {
        var closed: [PartitionID: HybridTimestamp] = [:]
        var refused: [NodeID: RefusedClock] = [:]
        var aheadMilliseconds: Int64?
    }

    private let offTime = Atomic<Int64>(0)
    /// How far most nodes are ahead of this one, where that is much.
    var offTimeMilliseconds: Int64 { offTime.load(ordering: .relaxed) }

    func noteTime(of output: HostOutput) {
        guard
            !output.closed.isEmpty || !output.refusedClocks.isEmpty
                || output.aheadMilliseconds != nil
        else { return }
        if let ahead = output.aheadMilliseconds { offTime.store(ahead, ordering: .relaxed) }
        clocks.withLock { clocks in
            for (partition, clock) in output.closed { clocks.closed[partition] = clock }
            for refused in output.refusedClocks { clocks.refused[refused.replica.node] = refused }
            if let ahead = output.aheadMilliseconds, ahead != 0 { clocks.aheadMilliseconds = ahead }
        }
    }

    func closed(_ partition: PartitionID) -> HybridTimestamp {
        clocks.withLock { $0.closed[partition] ?? .zero }
    }

    /// A partition's rows begin anew.
    func reopen(_ partition: PartitionID) {
        clocks.withLock { $0.closed[partition] = nil }
    }

    func takeClockTrouble() -> ClockTrouble {
        clocks.withLock { clocks in
            defer {
                clocks.refused = [:]
                clocks.aheadMilliseconds = nil
            }
            return ClockTrouble(
                refused: clocks.refused.sorted { $0.key < $1.key }.map(\.value),
                aheadMilliseconds: clocks.aheadMilliseconds
            )
        }
    }

    // MARK: Being up to date

    private let freshness = Mutex<[PartitionID: MonotonicTime]>([:])
    private let hasOthers = Atomic(true)
    private let otherNodes = Mutex<[NodeID]>([])

    /// That have replicas of what is here.
    var others: [NodeID] {
        get { otherNodes.withLock { $0 } }
        set {
            otherNodes.withLock { $0 = newValue }
            hasOthers.store(!newValue.isEmpty, ordering: .releasing)
        }
    }

    /// Whether no other node has replicas of what is here. False until that is known.
    var isAlone: Bool { !hasOthers.load(ordering: .acquiring) }

    func noteFresh(_ partition: PartitionID, at time: MonotonicTime) {
        freshness.withLock { $0[partition] = max($0[partition] ?? .zero, time) }
    }

    var fresh: [PartitionID: MonotonicTime] { freshness.withLock { $0 } }

    /// Where the rows are: known before the first replica is opened, and the same from then on.
    var spaces: RowSpaces {
        get { places.withLock { $0 } }
        set { places.withLock { $0 = newValue } }
    }

    func beginReplay(_ entries: UInt64) {
        replay.withLock { $0 = ReplayProgress(entries: entries, left: entries) }
    }
    func endReplay() { replay.withLock { $0.left = 0 } }
    var replayProgress: ReplayProgress { replay.withLock { $0 } }

    func noteApplied(_ entries: Int, bytes: Int) {
        guard entries > 0 else { return }
        replay.withLock { $0.left -= min($0.left, UInt64(entries)) }
        rows.withLock {
            $0.entries += entries
            $0.bytes += bytes
        }
    }
    func unflushed() -> (entries: Int, bytes: Int) { rows.withLock { ($0.entries, $0.bytes) } }
    func resetUnflushed() { rows.withLock { $0 = Unflushed() } }
}

/// How far a start is with folding what the rows did not have yet.
package struct ReplayProgress: Sendable {
    package var entries: UInt64
    package var left: UInt64

    package init(entries: UInt64 = 0, left: UInt64 = 0) {
        self.entries = entries
        self.left = left
    }
}

/// Ties two threads that are made one after the other.
final class Relay: Sendable {
    /// A closure read from a generic container directly would be wrapped once more at each read.
    private struct Target: Sendable {
        let send: @Sendable (HostInput) -> Void
    }
    private let target: Mutex<Target?> = Mutex(nil)

    func connect(_ send: @escaping @Sendable (HostInput) -> Void) {
        target.withLock { $0 = Target(send: send) }
    }

    func send(_ input: HostInput) {
        let target = self.target.withLock { $0 }
        target?.send(input)
    }
}
