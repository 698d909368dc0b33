import Homeserver
import Primitives
import Projections

/// The number of nodes in each region of a simulated cluster. Two regions use the `zone` goal, and
/// three regions use the `region` goal, or the `mixed` goal if one of them has three nodes.
package enum RegionLayout: String, CaseIterable, Sendable {
    case threeAndThree = "3+3"
    case threeAndOne = "3+1"
    case oneInEach = "1+1+1"
    case twoTwoAndOne = "2+2+1"
    case threeOneAndOne = "3+1+1"
    case threeThreeAndOne = "3+3+1"

    var sizes: [Int] {
        switch self {
        case .threeAndThree: [3, 3]
        case .threeAndOne: [3, 1]
        case .oneInEach: [1, 1, 1]
        case .twoTwoAndOne: [2, 2, 1]
        case .threeOneAndOne: [3, 1, 1]
        case .threeThreeAndOne: [3, 3, 1]
        }
    }

    var goal: SurvivalGoal { sizes.count == 2 ? .zone : sizes.contains(3) ? .mixed : .region }
}

/// The locations of the nodes in a run with regions, and the placement policy of that run.
///
/// Regions are numbered in the order of their first nodes. The cluster sees the labels in the same
/// order, so the number of a region is also the index of its reserved partitions.
struct RegionScenario: Sendable {
    private static let names = ["eu", "us", "asia"]

    let layout: RegionLayout
    /// The region of each node.
    private(set) var regions: [Int]
    let home: Int
    /// The round-trip times between the regions 0 and 1, 0 and 2, and 1 and 2, in milliseconds.
    private let roundTrips: [UInt64]
    /// Whether one region is lost permanently during the run.
    let losesRegion: Bool

    init(_ layout: RegionLayout, _ random: inout RandomStreams) {
        var left = layout.sizes.enumerated().flatMap { Array(repeating: $0, count: $1) }
        var order: [Int] = []
        var regions: [Int] = []
        // The nodes are shuffled, so that the initial voters rarely match the policy.
        while !left.isEmpty {
            let drawn = left.remove(at: random.below(left.count))
            let region = order.firstIndex(of: drawn) ?? order.count
            if region == order.count { order.append(drawn) }
            regions.append(region)
        }
        self.layout = layout
        self.regions = regions
        home = random.one(
            of: order.indices.filter { layout.goal == .region || layout.sizes[order[$0]] >= 3 }
        )
        roundTrips = random.one(of: [
            [40, 80, 150], [10, 120, 250], [200, 200, 200], [300, 20, 300],
        ])
        losesRegion = random.happens(.perMille(400)) && layout.goal == .region
    }

    /// Adds three machines that can replace the nodes of a region.
    mutating func addSpares(in region: Int) { regions += [region, region, region] }

    var policy: PlacementPolicy { PlacementPolicy(homeRegion: Self.names[home], goal: layout.goal) }

    func nodes(in region: Int) -> [Int] { regions.indices.filter { regions[$0] == region } }

    /// Returns the labels of a node. Each node has its own zone.
    func labels(of node: Int) -> (region: String, zone: String) {
        (Self.names[regions[node]], "z\(node + 1)")
    }

    /// Returns the one-way latency that distance adds between two nodes, in nanoseconds.
    func latency(from sender: Int, to receiver: Int) -> UInt64 {
        let (one, other) = (regions[sender], regions[receiver])
        return one == other ? 0 : Span.milliseconds(roundTrips[one + other - 1]) / 2
    }

    /// Returns the region that must lead a partition.
    func region(of partition: PartitionID, in map: PartitionMap) -> Int {
        owner(of: partition, in: map) ?? home
    }

    /// Returns whether all voters of a partition must be in one region.
    func isConfined(_ partition: PartitionID, in map: PartitionMap) -> Bool {
        layout.goal == .zone || (layout.goal == .mixed && owner(of: partition, in: map) != nil)
    }

    private func owner(of partition: PartitionID, in map: PartitionMap) -> Int? {
        let owner = layout.sizes.indices.first { map.reservedBlock($0).contains(partition) }
        guard let owner, layout.goal == .region || nodes(in: owner).count >= 3 else { return nil }
        return owner
    }
}

extension RegionScenario: CustomStringConvertible {
    var description: String {
        let pairs = layout.sizes.count == 2 ? 1 : 3
        let times = roundTrips.prefix(pairs).map { "\($0)" }.joined(separator: "/")
        return
            "layout \(layout.rawValue) (\(regions.map { Self.names[$0] }.joined(separator: " "))), "
            + "home \(Self.names[home]), round trips \(times) ms"
            + (losesRegion ? ", one region is lost" : "")
    }
}
