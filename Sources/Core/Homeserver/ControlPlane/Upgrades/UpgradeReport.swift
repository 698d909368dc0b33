package import Primitives

/// The part of a node's periodic report from which the other nodes derive the state of an upgrade.
/// See `Specs/Formats/UsageHistory.md`.
package struct UpgradeReport: Hashable, Sendable {
    /// The feature levels at which the sender's release can run.
    package var levels: ClosedRange<FeatureLevel>
    /// The level in the sender's identity file. No release below it can open the data directory.
    package var recordedLevel: FeatureLevel
    /// The level that all nodes should record, while the sender finalizes an upgrade.
    package var requestedLevel: FeatureLevel?
    /// The sender's setting `cluster.auto_finalize`.
    package var allowsAutoFinalization = true
    /// Whether the sender takes no Raft snapshots and keeps its log until finalization.
    package var snapshotsPaused = false
    /// Whether a partition is out of service on the sender.
    package var hasFaults = false
    /// The time for which the sender has been healthy while all nodes ran the new release.
    package var healthySeconds: UInt32 = 0

    package init(levels: ClosedRange<FeatureLevel>, recordedLevel: FeatureLevel) {
        self.levels = levels
        self.recordedLevel = recordedLevel
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(levels.lowerBound.raw)
        writer.u8(levels.upperBound.raw)
        writer.u8(recordedLevel.raw)
        writer.u8(requestedLevel?.raw ?? 0)
        writer.u8(
            (allowsAutoFinalization ? 1 : 0) | (snapshotsPaused ? 2 : 0) | (hasFaults ? 4 : 0)
        )
        writer.u32(healthySeconds)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let (lowest, highest) = (FeatureLevel(try reader.u8()), FeatureLevel(try reader.u8()))
        guard lowest <= highest else { throw .invalid("the range of feature levels is empty") }
        levels = lowest...highest
        recordedLevel = FeatureLevel(try reader.u8())
        let requested = try reader.u8()
        requestedLevel = requested == 0 ? nil : FeatureLevel(requested)
        let flags = try reader.u8()
        guard flags < 8 else { throw .invalid("a node report has unknown flags") }
        (allowsAutoFinalization, snapshotsPaused) = (flags & 1 != 0, flags & 2 != 0)
        hasFaults = flags & 4 != 0
        healthySeconds = try reader.u32()
    }
}
