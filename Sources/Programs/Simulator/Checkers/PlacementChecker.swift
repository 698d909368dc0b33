import Homeserver

/// A checker that compares the voters and leaders of all partitions with the placement policy.
///
/// It states the expected result for the simulated layouts, and shares no code with the planners.
/// Nodes and regions are identified by their numbers.
package struct PlacementChecker: Sendable {
    /// The observed placement of one partition.
    package struct Group: Sendable {
        var name: String
        /// The region that must lead the partition.
        var region: Int
        var voters: [Int]
        var leader: Int
        /// Under the mixed goal, whether all voters must be in `region`.
        var isConfined: Bool

        package init(
            _ name: String,
            region: Int = 0,
            voters: [Int],
            leader: Int,
            isConfined: Bool = false
        ) {
            self.name = name
            self.region = region
            self.voters = voters.sorted()
            self.leader = leader
            self.isConfined = isConfined
        }
    }

    private let layout: RegionLayout?
    private let regions: [Int]
    /// The region that has been lost permanently, if any.
    package var lostRegion: Int?

    /// Creates a checker.
    ///
    /// - Parameter layout: The layout, or nil for a cluster without regions.
    /// - Parameter regions: The region of each node. Without regions, all nodes are in region 0.
    package init(_ layout: RegionLayout?, regions: [Int]) {
        self.layout = layout
        self.regions = regions
    }

    /// Returns whether a majority of `voters` remains after the loss of any one region.
    package func survivesAnyRegion(_ voters: [Int]) -> Bool {
        regions.allSatisfy { lost in 2 * voters.count { regions[$0] != lost } > voters.count }
    }

    /// Returns the first difference from the expected placement, or nil if there is none.
    package func problem(with groups: [Group]) -> String? {
        for group in groups {
            guard hasExpectedVoters(group) else { return "\(group.name) has the wrong voters" }
            guard group.region != lostRegion else { continue }
            guard regions[group.leader] == group.region else {
                return "\(group.name) is led outside its region"
            }
            // A region's partitions cannot always be balanced if their voters differ.
            let peers = groups.filter { $0.region == group.region }
            guard peers.allSatisfy({ $0.isConfined == group.isConfined }) else { continue }
            let loads = group.voters.filter { regions[$0] == group.region }.map { voter in
                peers.count { $0.leader == voter }
            }
            guard (loads.max() ?? 0) - (loads.min() ?? 0) <= 1 else {
                return "the voters of \(group.name) lead \(loads) partitions"
            }
        }
        return nil
    }

    private func hasExpectedVoters(_ group: Group) -> Bool {
        switch layout?.goal {
        case nil: true
        case .mixed? where !group.isConfined:
            survivesAnyRegion(group.voters)
                && (lostRegion != nil || group.voters.count == (layout?.sizes[1] == 1 ? 3 : 5))
        case .zone?, .mixed?: group.voters == regions.indices.filter { regions[$0] == group.region }
        case .region? where lostRegion != nil: survivesAnyRegion(group.voters)
        case .region?: group.voters == Array(regions.indices)
        }
    }
}
