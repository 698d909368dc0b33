/// Each type in this file wraps an integer, so that an index cannot be passed as a term. All are
/// big-endian on disk, so keys sort numerically.

/// A position in one partition's log. The first entry has index 1, and 0 means "before the log".
package struct LogIndex: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let raw: UInt64
    @inlinable package init(_ raw: UInt64) { self.raw = raw }
    package static let zero = LogIndex(0)
    @inlinable package var next: LogIndex { LogIndex(raw + 1) }
    /// The index before this one. Must not be called on zero.
    @inlinable package var previous: LogIndex {
        precondition(raw > 0, "log index 0 has no predecessor")
        return LogIndex(raw - 1)
    }
    @inlinable package static func < (a: LogIndex, b: LogIndex) -> Bool { a.raw < b.raw }
    @inlinable package func advanced(by count: Int) -> LogIndex { LogIndex(raw + UInt64(count)) }
    package var description: String { String(raw) }
}

/// A Raft term. Term 0 comes before the first election.
package struct Term: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let raw: UInt64
    @inlinable package init(_ raw: UInt64) { self.raw = raw }
    package static let zero = Term(0)
    @inlinable package var next: Term { Term(raw + 1) }
    @inlinable package static func < (a: Term, b: Term) -> Bool { a.raw < b.raw }
    package var description: String { String(raw) }
}

/// The ID of one node's replica of a partition. IDs are never reused, and 0 means no replica.
///
/// The lower 32 bits are the node ID and the upper 32 bits are the replica generation. A replica
/// that has lost acknowledged writes rejoins with the next generation.
package struct ReplicaID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let raw: UInt64
    @inlinable package init(_ raw: UInt64) { self.raw = raw }
    package static let none = ReplicaID(0)
    package init(of node: NodeID, generation: UInt32 = 0) {
        self.init(UInt64(generation) << 32 | UInt64(node.raw))
    }
    package var node: NodeID { NodeID(UInt32(truncatingIfNeeded: raw)) }
    package var generation: UInt32 { UInt32(raw >> 32) }
    @inlinable package static func < (a: ReplicaID, b: ReplicaID) -> Bool { a.raw < b.raw }
    package var description: String { String(raw) }
}

/// The ID of one `warblerd` process in the cluster. Zero means no node.
package struct NodeID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let raw: UInt32
    @inlinable package init(_ raw: UInt32) { self.raw = raw }
    @inlinable package static func < (a: NodeID, b: NodeID) -> Bool { a.raw < b.raw }
    package var description: String { String(raw) }
}

/// The ID of a partition: one Raft group, which is the unit of ordering and placement.
package struct PartitionID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let raw: UInt16
    @inlinable package init(_ raw: UInt16) { self.raw = raw }
    /// The control plane.
    package static let control = PartitionID(0)
    /// The partition that holds room, user and server keys.
    package static let keys = PartitionID(0xFFFF)
    /// The partition that stores the audit log.
    package static let audit = PartitionID(0xFFFE)
    @inlinable package static func < (a: PartitionID, b: PartitionID) -> Bool { a.raw < b.raw }
    package var description: String {
        self == .keys ? "keys" : self == .audit ? "audit" : String(raw)
    }
}

/// The 128-bit idempotency key of a command. A retry carries the same ID and receives the same
/// result.
package struct CommandID: Hashable, Sendable, CustomStringConvertible {
    package let high: UInt64
    package let low: UInt64
    @inlinable package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
    package var description: String { hex(high) + hex(low) }
}

/// The random 128-bit ID of a cluster, generated at bootstrap.
package struct ClusterID: Hashable, Sendable, CustomStringConvertible {
    package let high: UInt64
    package let low: UInt64
    @inlinable package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
    /// Creates the ID from 16 big-endian bytes.
    package init(bytes: [UInt8]) {
        precondition(bytes.count == 16, "the cluster ID is not 16 bytes long")
        high = bytes[..<8].reduce(0) { $0 << 8 | UInt64($1) }
        low = bytes[8...].reduce(0) { $0 << 8 | UInt64($1) }
    }
    package var description: String { hex(high) + hex(low) }
}

private func hex(_ value: UInt64) -> String {
    withUnsafeBytes(of: value.bigEndian) { hexadecimal($0) }
}
