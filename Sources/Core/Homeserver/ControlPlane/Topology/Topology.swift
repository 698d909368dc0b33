package import Primitives
package import Projections

/// The locations of the nodes and the region of each partition, derived from the control partition.
///
/// It does not depend on which nodes are up, so a region keeps its partitions during an outage.
package struct Topology: Hashable, Sendable {
    /// A node of the cluster and its location.
    package struct Member: Hashable, Sendable {
        package var id: NodeID
        /// The region and zone, which are empty if unspecified.
        package var region: String
        package var zone: String
        package var isDraining: Bool

        package init(_ id: NodeID, region: String, zone: String = "", isDraining: Bool = false) {
            self.id = id
            self.region = region
            self.zone = zone
            self.isDraining = isDraining
        }

        /// Returns a name that the nodes share which fail together under `goal`. A node without a
        /// zone counts as a zone of its own.
        package func failureDomain(_ goal: PartitionGoal) -> String {
            switch goal {
            case .region: region
            case .zone: zone.isEmpty ? "node \(id)" : "\(region) \(zone)"
            }
        }
    }

    /// The fewest failure domains among which a majority survives the loss of any one.
    package static let failureDomainsMin = 3

    /// The topology of a cluster with one data partition, no labels and no policy.
    package static let none = Topology(PartitionMap(count: 1))

    /// The nodes that have a row and are not removed, in order of ID. The node that bootstrapped
    /// the cluster is missing until it is first changed, and has no labels until then.
    package let members: [Member]
    /// Every region that a node has ever had, in order of first appearance.
    package let regions: [String]
    /// The stored policy.
    package let policy: PlacementPolicy?
    /// The policy that applies. It is nil if no member is in the home region, as after a restore
    /// or a recovery in another region.
    package let effectivePolicy: PlacementPolicy?
    /// Whether a policy applies and the members are in at least two regions. A lost region counts
    /// until it is recovered, because requests must not wait for its partitions.
    package fileprivate(set) var isMultiRegion: Bool
    /// The time until which leaders stay where an administrator has moved them.
    package let balancingPausedUntil: WallTime

    private let partitionCount: Int
    /// The region of each reserved partition whose region can have its own rooms.
    private let owners: [PartitionID: String]

    /// Creates a topology.
    ///
    /// - Parameter regions: The stored list of regions. The default is the members' regions.
    package init(
        _ map: PartitionMap,
        members: [Member] = [],
        regions: [String]? = nil,
        policy: PlacementPolicy? = nil,
        balancingPausedUntil: WallTime = .zero
    ) {
        var occupied: [String] = []
        for member in members where !member.region.isEmpty && !occupied.contains(member.region) {
            occupied.append(member.region)
        }
        let effectivePolicy = policy.flatMap { occupied.contains($0.homeRegion) ? $0 : nil }
        var owners: [PartitionID: String] = [:]
        if let goal = effectivePolicy?.goal.forRegionalPartitions {
            for (index, region) in (regions ?? occupied).enumerated() {
                let local = members.filter { $0.region == region }
                guard local.count >= (goal == .zone ? Self.failureDomainsMin : 1),
                    local.contains(where: { !$0.isDraining })
                else { continue }
                for partition in map.reservedBlock(index) { owners[partition] = region }
            }
        }
        self.members = members
        self.regions = regions ?? occupied
        self.policy = policy
        self.effectivePolicy = effectivePolicy
        self.balancingPausedUntil = balancingPausedUntil
        self.owners = owners
        isMultiRegion = effectivePolicy != nil && occupied.count >= 2
        partitionCount = map.count
    }

    /// Returns the topology after the removal of `node`.
    package func without(_ node: NodeID) -> Topology {
        Topology(
            PartitionMap(count: partitionCount),
            members: members.filter { $0.id != node },
            regions: regions,
            policy: policy,
            balancingPausedUntil: balancingPausedUntil
        )
    }

    /// Returns the member with this ID, or nil if the node has no row or was removed.
    package func member(_ node: NodeID) -> Member? { members.first { $0.id == node } }

    /// Returns the members in a region, including those that are down or draining.
    package func members(in region: String) -> [Member] { members.filter { $0.region == region } }

    /// Returns the region of a member, or nil if it has none.
    package func region(of node: NodeID) -> String? {
        member(node).flatMap { $0.region.isEmpty ? nil : $0.region }
    }

    /// Returns the region that should lead a partition, or nil if no policy applies.
    ///
    /// A reserved partition belongs to its region while that region can have its own rooms. Every
    /// other partition belongs to the home region.
    package func region(of partition: PartitionID) -> String? {
        owners[partition] ?? effectivePolicy?.homeRegion
    }

    /// Returns the failure that the voters of a partition must survive, or nil if no policy applies.
    package func goal(of partition: PartitionID) -> PartitionGoal? {
        guard let goal = effectivePolicy?.goal else { return nil }
        return owners[partition] == nil ? goal.forSharedPartitions : goal.forRegionalPartitions
    }

    /// Returns whether a partition can belong to a region.
    package func isReserved(_ partition: PartitionID) -> Bool {
        PartitionMap(count: partitionCount).reserved.contains(partition)
    }

    /// Returns whether a partition should have the same voters as the control partition.
    package func followsControl(_ partition: PartitionID) -> Bool {
        region(of: partition) == effectivePolicy?.homeRegion
            && goal(of: partition) == goal(of: .control)
    }

    /// Returns the home region after the loss of a region. The surviving region with the most nodes
    /// replaces a lost home region, and the older region wins a tie.
    package func homeRegion(afterLossOf lost: String) -> String? {
        guard policy?.homeRegion == lost else { return policy?.homeRegion }
        return regions.filter { $0 != lost && !members(in: $0).isEmpty }
            .min { members(in: $0).count > members(in: $1).count }
    }

    /// Returns the partitions for a new room in `region`, in sorted order: the region's reserved
    /// partitions if it can have its own rooms, and otherwise the shared ones. It is never empty.
    package func roomPartitions(in region: String?) -> [PartitionID] {
        let block = owners.filter { $0.value == region }.keys.sorted()
        return block.isEmpty ? PartitionMap(count: partitionCount).shared : block
    }

    /// Returns whether the policy needs the vote of `node` even while the node is draining, because
    /// no other member can replace it.
    package func needsVote(of node: NodeID) -> Bool {
        guard let policy = effectivePolicy, let own = region(of: node) else { return false }
        let (shared, regional) = (
            policy.goal.forSharedPartitions, policy.goal.forRegionalPartitions
        )
        if shared == .region || own == policy.homeRegion, needsVote(of: node, in: own, shared) {
            return true
        }
        return owners.values.contains(own) && needsVote(of: node, in: own, regional)
    }

    private func needsVote(of node: NodeID, in own: String, _ goal: PartitionGoal) -> Bool {
        let peers = goal == .zone ? members(in: own) : members.filter { !$0.region.isEmpty }
        let staying = peers.filter { $0.id != node && !$0.isDraining }
        let domains = Set(peers.map { $0.failureDomain(goal) }).count
        let domainsLeft = Set(staying.map { $0.failureDomain(goal) }).count
        return staying.count < Self.failureDomainsMin
            || (domains >= Self.failureDomainsMin && domainsLeft < Self.failureDomainsMin)
    }

    /// Returns why the members cannot meet `policy` and what to do, or nil if they can.
    package func problem(with policy: PlacementPolicy) -> String? {
        let home = policy.homeRegion
        guard LocationLabel.isValid(home) else {
            return "The name of the home region must consist of \(LocationLabel.rule)."
        }
        // A single node has no row, so its labels are unknown.
        guard !members.isEmpty else {
            return "A single node cannot meet a survival goal. Add nodes first."
        }
        let local = members(in: home)
        guard !local.isEmpty else {
            return "No node is in the home region \(home). Set `cluster.region` on its nodes, or "
                + "choose another home region."
        }
        let goal = policy.goal.forSharedPartitions
        let candidates = goal == .zone ? local : members.filter { !$0.region.isEmpty }
        let domains = Set(candidates.map { $0.failureDomain(goal) }).count
        guard domains < Self.failureDomainsMin else { return nil }
        switch goal {
        case .region:
            return "The goal `\(policy.goal)` needs nodes in three regions, but the nodes are in "
                + "only \(domains). Add a node in another region, or choose the goal `zone`."
        case .zone where local.count < Self.failureDomainsMin:
            return "The goal `zone` needs three nodes in the home region, but \(home) has only "
                + "\(local.count). Add nodes in \(home)."
        case .zone:
            return "The goal `zone` needs nodes in three zones of the home region, but the nodes "
                + "in \(home) are in only \(domains). Add a node in another zone."
        }
    }
}

extension StateReader {
    /// Returns the facts that keep the policy in force after the removal of a region's nodes.
    func placementFacts(afterLossOf region: String, _ map: PartitionMap) throws -> [Fact] {
        var row = try placement()
        guard let home = try topology(map).homeRegion(afterLossOf: region),
            home != row.policy?.homeRegion
        else { return [] }
        row.policy?.homeRegion = home
        return [.placementSet(PlacementSet(row))]
    }

    /// Returns the topology that the control partition describes.
    package func topology(_ map: PartitionMap) throws -> Topology {
        let stored = try placement()
        let members = try nodes().filter { !$0.row.state.isRemoved }.map { id, row in
            Topology.Member(
                id,
                region: row.description.region,
                zone: row.description.zone,
                isDraining: row.state == .draining
            )
        }
        var topology = Topology(
            map,
            members: members,
            regions: stored.regions,
            policy: stored.policy,
            balancingPausedUntil: stored.balancingPausedUntil
        )
        if topology.effectivePolicy != nil, try regionRecovery()?.phase ?? .complete != .complete {
            topology.isMultiRegion = true
        }
        return topology
    }
}
