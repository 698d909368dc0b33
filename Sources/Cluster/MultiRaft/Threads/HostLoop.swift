import Homeserver
import KeyValue
import Partitions
package import Primitives
import Projections
import Platform

/// What a node reads its time from: the machine's clocks, or those of a simulation.
package struct NodeTime: Sendable {
    package let monotonic: @Sendable () -> MonotonicTime
    package let wall: @Sendable () -> WallTime

    package init(
        monotonic: @escaping @Sendable () -> MonotonicTime,
        wall: @escaping @Sendable () -> WallTime
    ) {
        self.monotonic = monotonic
        self.wall = wall
    }

    package static let machine = NodeTime(
        monotonic: { MonotonicTime.now },
        wall: { WallTime.now }
    )
}

/// Owns the replicas of a host and runs their turns, one pass at a time. A thread and a simulator both
/// run this; it has no opinion about Matrix or Raft (architecture 2.4).
struct HostLoop {
    enum Item: Sendable {
        case input(HostInput)
        /// What nodes promised each other has changed.
        case support(NodeSupport)
        /// Something done to the turn between two passes.
        case control(@Sendable (inout HostTurn) -> Void)
        case stop
    }

    /// What a pass does to the world, in this order.
    struct Effects: Sendable {
        /// Hands a batch to the storage.
        let store: @Sendable (LogBatch) -> Void
        /// Sends what needs no disk, or has it behind it.
        let send: @Sendable (HostOutput) -> Void
        /// Has the log read for a follower.
        let read: @Sendable (LogRead) -> Void
        /// Told the clock of each turn, before its rows can be read.
        let observe: @Sendable (HybridTimestamp) -> Void
        let rows: any KeyValueStore
        /// Random bytes from the kernel.
        let entropy: @Sendable (Int) -> [UInt8]
        /// Told since when a partition's rows may lack something, by the clock of `NodeTime.monotonic`.
        let fresh: @Sendable (PartitionID, MonotonicTime) -> Void
        /// Publishes what changed, then lets answers go.
        let after: @Sendable (HostOutput) -> Void
        /// Told between any two things that may take long: the host goes on.
        let goesOn: @Sendable () -> Void
    }

    /// Makes a replica that was called for, with the rows that its log begins with.
    typealias Making = @Sendable (Newcomers.Replica) throws -> (PartitionReplica, rows: WriteBatch)

    private let effects: Effects
    private let time: NodeTime
    private let make: Making
    private var turn: HostTurn
    private var pace: TickPace
    private var pulses = PulseTimes()
    private var wantsTurn = false
    /// When what was put off has waited long enough.
    private var pauseEnd: MonotonicTime?
    private static var pauseNanoseconds: UInt64 { 500_000 }
    private var inputs: [HostInput] = []
    /// Entries that a turn appends, by the last of them.
    private var entries = 0
    private var wasQuick = true

    init(_ turn: HostTurn, _ effects: Effects, _ time: NodeTime, make: @escaping Making) {
        self.turn = turn
        self.make = make
        self.effects = effects
        self.time = time
        pace = TickPace(startingAt: time.monotonic())
    }

    /// When the next pass is due although nothing came in; `.zero` for at once.
    var due: MonotonicTime { wantsTurn ? .zero : min(pace.next, pauseEnd ?? .distantFuture) }

    /// Whether passes are short and come one by one, so that whoever brings news may as well run one. Under load
    /// news are better left to gather.
    var isCalm: Bool { wasQuick && entries <= Self.calmEntries }
    private static var calmEntries: Int { 2 }
    private static var quickNanoseconds: UInt64 { 1_000_000 }

    private static func latestSupport(_ items: [Item]) -> NodeSupport? {
        for case .support(let support) in items.reversed() { return support }
        return nil
    }

    /// Every replica as it stands, by partition.
    mutating func pictures() -> [PartitionPicture] { turn.pictures() }
    mutating func clusterPicture() -> ClusterPicture? { turn.clusterPicture() }

    /// - Returns: false when this was the last pass.
    mutating func pass(_ items: [Item]) throws -> Bool {
        inputs.removeAll(keepingCapacity: true)
        // Time first: what else came in may rest on promises that are over by now. Only news of promises
        // goes before it, dated back: while this thread was held up, other nodes went on to support it.
        let now = time.monotonic()
        let ticks = pace.ticks(until: now)
        if let support = Self.latestSupport(items) {
            let missed = UInt64(ticks) * TickPace.tickNanoseconds
            let before = MonotonicTime(nanoseconds: now.nanoseconds - missed)
            inputs.append(.support(support, now: before))
        }
        for _ in 0..<ticks { inputs.append(.tick) }
        if let end = pauseEnd, end <= now {
            inputs.append(.pauseOver)
            pauseEnd = nil
        }
        var goesOn = true
        for item in items {
            switch item {
            case .input(let input): inputs.append(input)
            case .support: break
            case .control(let change): change(&turn)
            case .stop: goesOn = false
            }
        }
        let output = try turn.run(
            inputs,
            now: time.wall(),
            entropy: effects.entropy(32)
        )
        effects.goesOn()
        if let log = output.log {
            effects.store(log)
            if log.entries > 0 { entries = max(log.entries, entries * 7 / 8) }
        }
        if output.hasPeerMessages { effects.send(output) }
        for read in output.logReads { effects.read(read) }
        effects.observe(output.clock)
        if !output.state.isEmpty { try effects.rows.write(output.state, sync: false) }
        effects.goesOn()
        if let pulse = output.pulse { pulses.note(pulse, at: now) }
        effects.after(output)
        // Whoever is told so finds the rows published.
        for (partition, pulse) in output.fresh {
            if let time = pulses.time(of: pulse) { effects.fresh(partition, time) }
        }
        wantsTurn = output.wantsTurn
        pauseEnd = output.putsOff ? pauseEnd ?? now.adding(nanoseconds: Self.pauseNanoseconds) : nil
        for newcomer in output.called {
            let (replica, rows) = try make(newcomer)
            turn.begin(replica, rows: rows)
            effects.goesOn()
            wantsTurn = true
        }
        wasQuick = time.monotonic() < now.adding(nanoseconds: Self.quickNanoseconds)
        return goesOn
    }
}
