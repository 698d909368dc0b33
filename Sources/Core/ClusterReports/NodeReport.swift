package import Homeserver
package import Primitives

/// The state of a node that heartbeats do not carry. Each node sends it to all peers every two seconds.
package struct NodeReport: PeerPayload {
    package static var kind: UInt8 { 29 }
    package var lane: PeerLane { .requests }
    /// A report is stored under the ID of the node that sent it.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// The largest number of round-trip times in a report.
    private static let peersMax = 1_024
    private static let versionBytesMax = 128

    /// The release of the sender.
    package var version: String
    /// The sender's system clock at its start, and when it sent this report.
    package var startedAt, sentAt: WallTime
    /// The available and the total space of the file system that holds the data directory.
    package var diskFreeBytes: UInt64 = 0
    package var diskTotalBytes: UInt64 = 0
    /// The level of the free space, measured against the sender's own reserve.
    package var diskLevel = StorageSpace.enough
    /// The end of the validity of the sender's TLS certificate, or nil if it does not serve TLS.
    package var certificateExpiresAt: WallTime?
    /// How far the sender's clock is ahead of the median of all clocks, negative if it is behind.
    package var clockOffsetMilliseconds: Int64 = 0
    /// The round-trip time to each peer that the sender reaches.
    package var roundTripMilliseconds: [NodeID: UInt32] = [:]
    /// The requests that the sender has served in the current bucket of the usage history.
    package var usage = NodeUsage(bucket: 0)
    /// The sender's feature levels and its part in an upgrade.
    package var upgrade = UpgradeReport(levels: .lowest ... .lowest, recordedLevel: .lowest)
    /// The sender's resource usage.
    package var resources: NodeResources?

    package init(version: String, startedAt: WallTime, sentAt: WallTime) {
        (self.version, self.startedAt, self.sentAt) = (version, startedAt, sentAt)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(version)
        writer.varint(startedAt.milliseconds)
        writer.varint(sentAt.milliseconds)
        writer.varint(diskFreeBytes)
        writer.varint(diskTotalBytes)
        writer.u8(UInt8(diskLevel.rawValue))
        writer.varint(certificateExpiresAt?.milliseconds ?? 0)
        writer.u64(UInt64(bitPattern: clockOffsetMilliseconds))
        writer.varint(roundTripMilliseconds.count)
        for (node, milliseconds) in roundTripMilliseconds.sorted(by: { $0.key < $1.key }) {
            writer.u32(node.raw)
            writer.u32(milliseconds)
        }
        usage.encode(into: &writer)
        upgrade.encode(into: &writer)
        resources?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        version = try reader.string()
        guard version.utf8.count <= Self.versionBytesMax else {
            throw .invalid("the version in a node report is too long")
        }
        startedAt = WallTime(milliseconds: try reader.varint())
        sentAt = WallTime(milliseconds: try reader.varint())
        diskFreeBytes = try reader.varint()
        diskTotalBytes = try reader.varint()
        let level = try reader.u8()
        guard let space = StorageSpace(rawValue: Int(level)) else {
            throw .unknownKind(UInt64(level))
        }
        diskLevel = space
        let expiry = try reader.varint()
        certificateExpiresAt = expiry == 0 ? nil : WallTime(milliseconds: expiry)
        clockOffsetMilliseconds = Int64(bitPattern: try reader.u64())
        for _ in 0..<(try reader.count(limit: Self.peersMax)) {
            let node = NodeID(try reader.u32())
            roundTripMilliseconds[node] = try reader.u32()
        }
        usage = try NodeUsage(from: &reader)
        upgrade = try UpgradeReport(from: &reader)
        if !reader.isAtEnd { resources = try NodeResources(from: &reader) }
    }
}
