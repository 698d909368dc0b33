import Partitions
import Primitives

/// A simulation of nodes that exchange support over an unreliable network with drifting clocks. It
/// has no Raft partitions.
struct LivenessWorld {
    struct Broken: Error, CustomStringConvertible { var description: String }

    struct Node {
        var liveness: NodeLiveness
        var bootEpoch: UInt64 = 1
        var support = NodeSupport()
        var isUp = true
        /// Whether the process is paused. Its clock keeps running.
        var isPaused = false
        var suspendedAt: UInt64?
        var diskHangs = false
        var schedulerHangs = false
        var steps: UInt64 = 0
        var asksDisk = false
        var syncs: UInt64 = 0
        var inputs: [LivenessInput] = []
        /// The clock's reading at true time 0. `fast` is its drift in parts per million.
        var offset: UInt64 = 0
        var fast: Int64 = 0
        /// The true time at which the node started.
        var startedAt: UInt64 = 0
        var diskIsDead = false
        var schedulerIsDead = false
        var laterBootEpoch: UInt64?
    }

    /// The length of one simulation step, in nanoseconds of true time.
    static let step: UInt64 = 5_000_000
    private static let settings = LivenessSettings()

    private(set) var now: UInt64 = 0
    var nodes: [Node]
    /// The directed links that drop all messages.
    var cuts: Set<[Int]> = []
    /// The message loss rate, in per cent.
    var loss: UInt64 = 0
    var delayMaxSteps: UInt64 = 1
    private var inFlight: [(due: UInt64, to: Int, message: SupportMessage)] = []
    private var random: SeededGenerator
    /// The number of support grants that nodes relied on, summed over all steps.
    private(set) var checkedGrants = 0

    init(_ count: Int, seed: UInt64 = 1) {
        random = SeededGenerator(seed: seed)
        nodes = (0..<count).map {
            Node(liveness: NodeLiveness(NodeID(UInt32($0 + 1)), bootEpoch: 1))
        }
        for index in nodes.indices {
            nodes[index].inputs = [.peers(ids)]
            nodes[index].offset = 100_000_000_000 + random.next() % 1_000_000_000_000
            // Each clock drifts by up to half of the permitted relative drift, in either direction.
            nodes[index].fast = Int64(random.next() % 9_000) - 4_500
        }
    }

    private var ids: [NodeID] { nodes.indices.map { NodeID(UInt32($0 + 1)) } }

    mutating func chance(_ percent: UInt64) -> Bool { random.next() % 100 < percent }
    mutating func pick(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }

    func clock(of index: Int) -> MonotonicTime {
        let node = nodes[index]
        let now = node.suspendedAt ?? now
        let elapsed = UInt64(Int64(now) + Int64(now / 1_000_000) * node.fast)
        return MonotonicTime(nanoseconds: node.offset + elapsed)
    }

    mutating func run(milliseconds: UInt64) throws {
        for _ in 0..<(milliseconds * 1_000_000 / Self.step) { try pass() }
    }

    mutating func pass() throws {
        now += Self.step
        let arriving = inFlight.filter { $0.due <= now }
        inFlight.removeAll { $0.due <= now }
        for (_, to, message) in arriving where nodes[to].isUp {
            nodes[to].inputs.append(.message(message))
        }
        for index in nodes.indices where nodes[index].isUp && !nodes[index].isPaused { run(index) }
        try check()
    }

    private mutating func run(_ index: Int) {
        let isProven = nodes[index].asksDisk && !nodes[index].diskHangs
        if isProven {
            nodes[index].syncs += 1
            nodes[index].asksDisk = false
        }
        if !nodes[index].schedulerHangs { nodes[index].steps += 1 }
        let time = clock(of: index)
        let inputs = nodes[index].inputs
        guard isProven || !inputs.isEmpty || nodes[index].liveness.due <= time else { return }
        nodes[index].inputs = []
        let output = nodes[index].liveness.run(
            inputs,
            now: time,
            // The wall clock is set externally and is the same on all nodes.
            wallTime: WallTime(milliseconds: now / 1_000_000),
            syncs: nodes[index].syncs,
            steps: nodes[index].steps
        )
        if let support = output.support { nodes[index].support = support }
        if output.needsDiskProbe { nodes[index].asksDisk = true }
        nodes[index].diskIsDead = output.diskIsDead
        nodes[index].schedulerIsDead = output.schedulerIsDead
        nodes[index].laterBootEpoch = output.laterBootEpoch ?? nodes[index].laterBootEpoch
        for (to, message) in output.messages { send(message, from: index, to: Int(to.raw) - 1) }
    }

    private mutating func send(_ message: SupportMessage, from: Int, to: Int) {
        guard !cuts.contains([from, to]), !chance(loss) else { return }
        for _ in 0..<(chance(loss) ? 2 : 1) {
            let delay = 1 + random.next() % delayMaxSteps
            inFlight.append((now + delay * Self.step, to, message))
        }
    }

    /// Suspends a machine together with its monotonic clock.
    mutating func suspend(_ index: Int) {
        nodes[index].isPaused = true
        nodes[index].suspendedAt = now
    }

    mutating func resume(_ index: Int) {
        nodes[index].isPaused = false
        nodes[index].offset -= now - (nodes[index].suspendedAt ?? now)
        nodes[index].suspendedAt = nil
    }

    mutating func crash(_ index: Int) {
        nodes[index].isUp = false
        nodes[index].isPaused = false
        nodes[index].inputs = []
        nodes[index].support = NodeSupport()
    }

    mutating func start(_ index: Int) {
        nodes[index].bootEpoch += 1
        let bootEpoch = nodes[index].bootEpoch
        nodes[index].liveness = NodeLiveness(NodeID(UInt32(index + 1)), bootEpoch: bootEpoch)
        nodes[index].inputs = [.peers(ids)]
        nodes[index].syncs = 0
        nodes[index].asksDisk = false
        nodes[index].isUp = true
        nodes[index].startedAt = now
    }

    /// Returns whether the node at `index` currently relies on support from `other`.
    func relies(_ index: Int, on other: Int) -> Bool {
        nodes[index].support.received.contains {
            $0.by.raw == other + 1 && $0.endsNanoseconds > clock(of: index)
        }
    }

    func supports(_ index: Int, _ other: Int) -> Bool {
        nodes[index].support.given.contains { $0.to.raw == other + 1 }
    }

    /// Checks that every grant that a node relies on is valid: it was not withdrawn, or its
    /// supporter has just restarted and does not vote yet.
    private mutating func check() throws {
        // A suspended machine relies on nothing.
        for index in nodes.indices where nodes[index].isUp && nodes[index].suspendedAt == nil {
            let time = clock(of: index)
            for grant in nodes[index].support.received where grant.endsNanoseconds > time {
                checkedGrants += 1
                let supporter = nodes[Int(grant.by.raw) - 1]
                let given = NodeSupport.Given(to: NodeID(UInt32(index + 1)), epoch: grant.epoch)
                let isInGrace =
                    supporter.startedAt > 0
                    && now - supporter.startedAt <= Self.settings.supportNanosecondsMax
                guard supporter.isUp, !isInGrace, !supporter.support.given.contains(given) else {
                    continue
                }
                throw Broken(
                    description: "at \(now) node \(index + 1) counts on \(grant), "
                        + "but there is \(supporter.support.given)"
                )
            }
        }
    }
}
