import Primitives

/// The largest failure that the cluster must survive without losing acknowledged writes.
package enum SurvivalGoal: UInt8, Sendable, CaseIterable {
    /// The voters of a partition are in different zones of one region.
    case zone = 1
    /// The voters of a partition are in at least three regions.
    case region = 2
    /// The reserved partitions of each region use `zone`, and all other partitions use `region`.
    case mixed = 3

    /// The goal of the control, key, audit and shared partitions.
    var forSharedPartitions: PartitionGoal { self == .zone ? .zone : .region }
    /// The goal of the reserved partitions that belong to a region.
    var forRegionalPartitions: PartitionGoal { self == .region ? .region : .zone }
}

/// The largest failure that the voters of one partition must survive.
package enum PartitionGoal: Sendable {
    case zone, region
}

/// The administrator's choice of where partitions have their voters and leaders.
package struct PlacementPolicy: Hashable, Sendable {
    /// The region of the control plane, of all accounts and of rooms without their own region.
    package var homeRegion: String
    package var goal: SurvivalGoal

    package init(homeRegion: String, goal: SurvivalGoal) {
        self.homeRegion = homeRegion
        self.goal = goal
    }
}

extension ByteWriter {
    /// Writes an optional policy. A goal of 0 stands for no policy.
    mutating func placementPolicy(_ policy: PlacementPolicy?) {
        zeroIfNil(policy?.goal)
        if let policy { string(policy.homeRegion) }
    }
}

extension ByteReader {
    mutating func placementPolicy() throws(DecodeError) -> PlacementPolicy? {
        guard let goal: SurvivalGoal = try zeroIfNil() else { return nil }
        return PlacementPolicy(homeRegion: try string(), goal: goal)
    }
}
