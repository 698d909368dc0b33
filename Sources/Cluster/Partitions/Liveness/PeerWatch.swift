import Homeserver
import Primitives

/// What a turn knows of the other nodes that its partitions live on.
struct PeerWatch: Sendable {
    /// In order, without this one.
    var nodes: [NodeID] = []
    /// Whether `nodes` are known: a start does not begin with them.
    var hasLooked = false
    /// This one; nil until it has a replica.
    var own: NodeID?
    /// What was promised when somebody last said so. Nil while nobody did: then nothing is said either.
    var support: NodeSupport?
    var clocks = PeerClocks()
    /// When the next pulses are due.
    var nextTick: UInt64 = 0
    /// Replicas that went out of service here, for those who still follow them.
    var gone: [ReplicaPulse] = []
    /// What each node last said of its replicas.
    var lastPulses: [NodeID: [ReplicaPulse]] = [:]
    /// Nodes whose process is known to have ended since: the next one may come without these replicas.
    var ended: Set<NodeID> = []
    /// What each node's disk has room for, as it last said.
    var spaces: [NodeID: StorageSpace] = [:]
    /// When a partition was last handed to somebody who has room.
    var movedForSpace: [PartitionID: UInt64] = [:]
    /// What was last told of each partition's closed time.
    var told: [PartitionID: HybridTimestamp] = [:]
    /// The node's clock floor is to be written although nothing else is.
    var wantsFloor = false
    /// This node's pulses since its start: the first and the last.
    var sent: ClosedRange<UInt64>?
    /// When the youngest of them left.
    private var sentTicks: [(number: UInt64, tick: UInt64)] = []
    private static let sentTicksMax = 16
    /// The last pulse that was heard of each node.
    var heard: [NodeID: UInt64] = [:]
    /// Who leads partitions that this node has no replica of.
    private var leaders: [PartitionID: LeaderElsewhere] = [:]
    /// This node must not lead: its disk hangs, or its time is not that of the others.
    var isUnfit = false
    /// Most others say that it is another time.
    var isOffTime = false

    mutating func noteSent(_ pulse: UInt64, _ tick: UInt64) {
        sent = (sent?.lowerBound ?? pulse)...pulse
        if sentTicks.count == Self.sentTicksMax { sentTicks.removeFirst() }
        sentTicks.append((pulse, tick))
    }

    /// When a pulse of this node left; nil for one of long ago, or of another start.
    func tick(ofSent pulse: UInt64) -> UInt64? {
        sentTicks.first { $0.number == pulse }?.tick
    }

    /// Takes in what a replica says of a partition that has none here.
    mutating func note(_ other: ReplicaPulse, asker: NodeID) {
        let known = leaders[other.partition]
        switch other.standing {
        case .leads, .begins:
            guard known.map({ other.term >= $0.term }) ?? true else { return }
            leaders[other.partition] = LeaderElsewhere(
                replica: other.replica,
                term: other.term,
                asker: asker
            )
        default: if known?.replica == other.replica { leaders[other.partition] = nil }
        }
    }

    func leader(of partition: PartitionID) -> LeaderElsewhere? { leaders[partition] }

    /// Whether a node can be heard, and has more room than there is here.
    func hasMoreRoom(_ node: NodeID, than space: StorageSpace) -> Bool {
        isHeard(node) && spaces[node].map { $0.rawValue < space.rawValue } == true
    }

    func hasEnoughRoom(_ node: NodeID) -> Bool { isHeard(node) && spaces[node] == .enough }

    func isHeard(_ node: NodeID) -> Bool {
        support?.given.contains { $0.to == node } ?? false
    }
}
