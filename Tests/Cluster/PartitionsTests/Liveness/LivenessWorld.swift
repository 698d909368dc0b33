import Partitions
import Primitives

/// Nodes that watch each other, over a bad network and by clocks that run apart. No partitions: only what
/// they promise each other.
struct LivenessWorld {
    struct Broken: Error, CustomStringConvertible { var description: String }

    struct Node {
        var liveness: NodeLiveness
        var life: UInt64 = 1
        var support = NodeSupport()
        var isUp = true
        /// The process stands still; its clock does not.
        var isPaused = false
        var suspendedAt: UInt64?
        var diskHangs = false
        var hostHangs = false
        var steps: UInt64 = 0
        var asksDisk = false
        var syncs: UInt64 = 0
        var inputs: [LivenessInput] = []
        /// What its clock shows at true time 0, and by how many parts in a million it is fast.
        var offset: UInt64 = 0
        var fast: Int64 = 0
        /// True time since when it is up.
        var startedAt: UInt64 = 0
        var diskIsDead = false
        var hostIsDead = false
        var laterLife: UInt64?
    }

    /// Steps of true time.
    static let step: UInt64 = 5_000_000
    private static let settings = LivenessSettings()

    private(set) var now: UInt64 = 0
    var nodes: [Node]
    /// Directed links that carry nothing.
    var cuts: Set<[Int]> = []
    /// In percent.
    var loss: UInt64 = 0
    var delayMaxSteps: UInt64 = 1
    private var onTheWay: [(due: UInt64, to: Int, message: SupportMessage)] = []
    private var random: SeededGenerator
    /// Promises that somebody counted on, seen at each step.
    private(set) var heldPromises = 0

    init(_ count: Int, seed: UInt64 = 1) {
        random = SeededGenerator(seed: seed)
        nodes = (0..<count).map {
            Node(liveness: NodeLiveness(NodeID(UInt32($0 + 1)), life: 1))
        }
        for place in nodes.indices {
            nodes[place].inputs = [.peers(ids)]
            nodes[place].offset = 100_000_000_000 + random.next() % 1_000_000_000_000
            // Half of what two clocks may drift apart, to either side.
            nodes[place].fast = Int64(random.next() % 9_000) - 4_500
        }
    }

    private var ids: [NodeID] { nodes.indices.map { NodeID(UInt32($0 + 1)) } }

    mutating func chance(_ percent: UInt64) -> Bool { random.next() % 100 < percent }
    mutating func pick(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }

    func clock(of place: Int) -> MonotonicTime {
        let node = nodes[place]
        let now = node.suspendedAt ?? now
        let elapsed = UInt64(Int64(now) + Int64(now / 1_000_000) * node.fast)
        return MonotonicTime(nanoseconds: node.offset + elapsed)
    }

    mutating func run(milliseconds: UInt64) throws {
        for _ in 0..<(milliseconds * 1_000_000 / Self.step) { try pass() }
    }

    mutating func pass() throws {
        now += Self.step
        let arriving = onTheWay.filter { $0.due <= now }
        onTheWay.removeAll { $0.due <= now }
        for (_, to, message) in arriving where nodes[to].isUp {
            nodes[to].inputs.append(.message(message))
        }
        for place in nodes.indices where nodes[place].isUp && !nodes[place].isPaused { run(place) }
        try check()
    }

    private mutating func run(_ place: Int) {
        let isProven = nodes[place].asksDisk && !nodes[place].diskHangs
        if isProven {
            nodes[place].syncs += 1
            nodes[place].asksDisk = false
        }
        if !nodes[place].hostHangs { nodes[place].steps += 1 }
        let time = clock(of: place)
        let inputs = nodes[place].inputs
        guard isProven || !inputs.isEmpty || nodes[place].liveness.due <= time else { return }
        nodes[place].inputs = []
        let output = nodes[place].liveness.run(
            inputs,
            now: time,
            // Set by somebody, and the same for all.
            wallTime: WallTime(milliseconds: now / 1_000_000),
            syncs: nodes[place].syncs,
            steps: nodes[place].steps
        )
        if let support = output.support { nodes[place].support = support }
        if output.asksDisk { nodes[place].asksDisk = true }
        nodes[place].diskIsDead = output.diskIsDead
        nodes[place].hostIsDead = output.hostIsDead
        nodes[place].laterLife = output.laterLife ?? nodes[place].laterLife
        for (to, message) in output.messages { send(message, from: place, to: Int(to.raw) - 1) }
    }

    private mutating func send(_ message: SupportMessage, from: Int, to: Int) {
        guard !cuts.contains([from, to]), !chance(loss) else { return }
        for _ in 0..<(chance(loss) ? 2 : 1) {
            let delay = 1 + random.next() % delayMaxSteps
            onTheWay.append((now + delay * Self.step, to, message))
        }
    }

    /// The machine stands still, and no clock of its own counts that.
    mutating func suspend(_ place: Int) {
        nodes[place].isPaused = true
        nodes[place].suspendedAt = now
    }

    mutating func resume(_ place: Int) {
        nodes[place].isPaused = false
        nodes[place].offset -= now - (nodes[place].suspendedAt ?? now)
        nodes[place].suspendedAt = nil
    }

    mutating func crash(_ place: Int) {
        nodes[place].isUp = false
        nodes[place].isPaused = false
        nodes[place].inputs = []
        nodes[place].support = NodeSupport()
    }

    mutating func start(_ place: Int) {
        nodes[place].life += 1
        let life = nodes[place].life
        nodes[place].liveness = NodeLiveness(NodeID(UInt32(place + 1)), life: life)
        nodes[place].inputs = [.peers(ids)]
        nodes[place].syncs = 0
        nodes[place].asksDisk = false
        nodes[place].isUp = true
        nodes[place].startedAt = now
    }

    /// Whether `place` counts on `other` at this moment.
    func counts(_ place: Int, on other: Int) -> Bool {
        nodes[place].support.received.contains {
            $0.by.raw == other + 1 && $0.endsNanoseconds > clock(of: place)
        }
    }

    func supports(_ place: Int, _ other: Int) -> Bool {
        nodes[place].support.given.contains { $0.to.raw == other + 1 }
    }

    /// Whoever counts on a promise is right to do so: it was not withdrawn, or its giver was restarted a
    /// moment ago and votes for nobody yet.
    private mutating func check() throws {
        // A machine that stands still counts on nothing.
        for place in nodes.indices where nodes[place].isUp && nodes[place].suspendedAt == nil {
            let time = clock(of: place)
            for promise in nodes[place].support.received where promise.endsNanoseconds > time {
                heldPromises += 1
                let giver = nodes[Int(promise.by.raw) - 1]
                let given = NodeSupport.Given(to: NodeID(UInt32(place + 1)), epoch: promise.epoch)
                let isInGrace =
                    giver.startedAt > 0
                    && now - giver.startedAt <= Self.settings.supportNanoseconds
                guard giver.isUp, !isInGrace, !giver.support.given.contains(given) else { continue }
                throw Broken(
                    description: "at \(now) node \(place + 1) counts on \(promise), "
                        + "but there is \(giver.support.given)"
                )
            }
        }
    }
}
