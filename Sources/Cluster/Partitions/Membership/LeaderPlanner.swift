package import Homeserver
package import Primitives

/// The planner that decides which of its leaderships a healthy node transfers, and to which voter.
/// The plan is a pure function of the fields.
///
/// The reasons for a transfer are, in order of precedence:
///
/// 1. Another voter reaches more nodes than this one, because a link is broken.
/// 2. This node is outside the partition's region, and a voter is inside.
/// 3. Another voter of the same region leads fewer partitions.
///
/// No transfer makes a reason of higher precedence worse, so the leaders come to rest.
package struct LeaderPlanner: Sendable {
    /// Another node that can take over leaderships.
    package struct Candidate: Sendable {
        package var id: NodeID
        /// The number of live nodes to which the node has no working link.
        package var brokenLinks: Int
        /// Whether the node has been able to lead for long enough to receive leaderships that
        /// could also stay where they are.
        package var isSteady: Bool

        package init(_ id: NodeID, brokenLinks: Int = 0, isSteady: Bool = true) {
            self.id = id
            self.brokenLinks = brokenLinks
            self.isSteady = isSteady
        }
    }

    /// The leadership of one partition.
    package struct Group: Sendable {
        package var partition: PartitionID
        /// The leader, or the target of a transfer that is in progress.
        package var leader: NodeID
        /// The other voters that have caught up. Empty unless this node can transfer the partition.
        package var successors: [NodeID]
        /// Whether a recent transfer of the partition has failed.
        package var isCoolingDown = false

        package init(_ partition: PartitionID, leader: NodeID, successors: [NodeID] = []) {
            self.partition = partition
            self.leader = leader
            self.successors = successors
        }
    }

    /// The suitability of a node as the leader of one partition. Lower values are better.
    private struct Rank: Comparable {
        var brokenLinks: Int
        /// 1 if the node is outside the partition's region, otherwise 0.
        var distance: Int
        /// The number of other partitions of the same kind that the node leads.
        var kindLoad: Int
        /// The number of other partitions of the same region that the node leads.
        var regionLoad: Int

        static func < (a: Rank, b: Rank) -> Bool {
            (a.brokenLinks, a.distance, a.kindLoad, a.regionLoad)
                < (b.brokenLinks, b.distance, b.kindLoad, b.regionLoad)
        }
    }

    /// A class of partitions with a similar load. Each is balanced separately, because most
    /// reserved partitions are idle.
    private struct Kind: Hashable {
        /// What the partitions store.
        enum Use {
            case shared, regionalRooms, other
        }

        var region: String?
        var use: Use
    }

    /// The maximum number of transfers for region and balance in one plan. Each transfer delays
    /// the partition's writes briefly.
    package static let optionalTransfersMax = 4

    package var own: Candidate
    package var candidates: [Candidate]
    /// All partitions, in sorted order.
    package var groups: [Group]
    package var topology: Topology
    /// Whether to transfer for region and balance. Broken links always cause transfers.
    package var isBalancing: Bool

    package init(
        own: Candidate,
        candidates: [Candidate],
        groups: [Group],
        topology: Topology,
        isBalancing: Bool = true
    ) {
        self.own = own
        self.candidates = candidates
        self.groups = groups
        self.topology = topology
        self.isBalancing = isBalancing
    }

    /// Returns the transfers to start now.
    package func transfers() -> [(partition: PartitionID, to: NodeID)] {
        let shared = Set(topology.roomPartitions(in: nil))
        let regional = Set(topology.regions.flatMap { topology.roomPartitions(in: $0) })
        func kind(of partition: PartitionID) -> Kind {
            let use: Kind.Use =
                if shared.contains(partition) {
                    .shared
                } else if regional.contains(partition) {
                    .regionalRooms
                } else {
                    .other
                }
            return Kind(region: topology.region(of: partition), use: use)
        }
        var loads: [NodeID: [Kind: Int]] = [:]
        func count(_ change: Int, _ kind: Kind, for node: NodeID) {
            loads[node, default: [:]][kind, default: 0] += change
        }
        for group in groups { count(1, kind(of: group.partition), for: group.leader) }

        var transfers: [(partition: PartitionID, to: NodeID)] = []
        var budget = isBalancing ? Self.optionalTransfersMax : 0
        // The control partition comes last, because backups follow its leader.
        for group in groups.reversed() where group.leader == own.id {
            let moving = kind(of: group.partition)
            let mayBalance = budget > 0 && !group.isCoolingDown
            count(-1, moving, for: own.id)
            var best = (id: own.id, rank: rank(own, for: moving, loads[own.id] ?? [:]))
            for node in candidates where group.successors.contains(node.id) {
                guard node.brokenLinks < own.brokenLinks || (mayBalance && node.isSteady) else {
                    continue
                }
                let other = rank(node, for: moving, loads[node.id] ?? [:])
                if other < best.rank { best = (node.id, other) }
            }
            count(1, moving, for: best.id)
            guard best.id != own.id else { continue }
            if best.rank.brokenLinks == own.brokenLinks { budget -= 1 }
            transfers.append((group.partition, best.id))
        }
        return transfers
    }

    /// Ranks a node as the leader of a partition of this kind.
    ///
    /// - Parameter loads: The number of other partitions that the node leads.
    private func rank(_ node: Candidate, for kind: Kind, _ loads: [Kind: Int]) -> Rank {
        guard kind.region == nil || topology.region(of: node.id) == kind.region else {
            // Leaders outside their region are temporary, so they are not balanced.
            return Rank(brokenLinks: node.brokenLinks, distance: 1, kindLoad: 0, regionLoad: 0)
        }
        return Rank(
            brokenLinks: node.brokenLinks,
            distance: 0,
            kindLoad: loads[kind] ?? 0,
            regionLoad: loads.reduce(0) { $0 + ($1.key.region == kind.region ? $1.value : 0) }
        )
    }
}
