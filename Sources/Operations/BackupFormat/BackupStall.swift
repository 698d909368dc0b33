import Platform
package import Primitives

/// The record that some partitions were unavailable while the other partitions were backed up.
///
/// The backup is consistent only up to the manifest's clock. Past that time, it lacks the entries of
/// the stalled partitions.
package struct BackupStall: Hashable, Sendable {
    /// The maximum number of partitions that a message lists.
    private static let listedMax = 16

    /// The stalled partitions, in order. It is never empty.
    package let partitions: [PartitionID]
    /// The time up to which the backup contains all other partitions.
    package let othersUntil: HybridTimestamp

    /// Returns nil if no partition is stalled.
    package init?(_ partitions: [PartitionID], othersUntil: HybridTimestamp) {
        guard !partitions.isEmpty else { return nil }
        self.partitions = partitions
        self.othersUntil = othersUntil
    }

    /// Returns a description for administrators.
    ///
    /// - Parameter since: The time up to which the backup contains the stalled partitions.
    /// - Parameter regions: The regions of the stalled partitions, if they are known.
    package func describe(since: HybridTimestamp, regions: [String] = []) -> String {
        var list = partitions.prefix(Self.listedMax).map(\.description).joined(separator: ", ")
        if partitions.count > Self.listedMax {
            list += " and \(partitions.count - Self.listedMax) more"
        }
        if !regions.isEmpty { list += " (region \(regions.joined(separator: ", ")))" }
        return "the backup contains the unavailable "
            + (partitions.count == 1 ? "partition" : "partitions")
            + " \(list) only up to \(utc(since.wallTime)), and all other partitions up to "
            + utc(othersUntil.wallTime)
    }
}

extension BackupManifest {
    /// The latest point in time that can be restored, if the loss in stalled partitions is accepted.
    package var latestClock: HybridTimestamp { stall?.othersUntil ?? state.clock }

    /// Records the stall of the newest shipment, after `state.clock` has been set.
    ///
    /// An earlier stall remains until the backup is consistent up to its end. Otherwise, a restore
    /// would omit entries that are already in the backup.
    package mutating func recordStall(_ newest: BackupStall?) {
        let latest = [stall, newest].compactMap { $0 }.max { $0.othersUntil < $1.othersUntil }
        stall = latest.flatMap { $0.othersUntil > state.clock ? $0 : nil }
    }
}
