import MatrixModel
package import Primitives
package import Projections

/// The exclusive permission to stop one node, which `warbler cluster can-stop --wait` takes. The
/// control partition stores at most one, which may have ended.
package struct StopLease: Row {
    /// The lifetime of a lease. It covers a restart and the default limits of `cluster check`.
    package static let lifetimeMilliseconds: UInt64 = 15 * 60 * 1_000

    package var node: NodeID
    /// The start of the process that may stop, by the clock of `node`. The lease ends when a later
    /// process runs. With `WallTime.distantFuture`, the lease outlasts restarts.
    package var processStartedAt: WallTime
    package var expiresAt: WallTime

    package init(node: NodeID, processStartedAt: WallTime, expiresAt: WallTime) {
        self.node = node
        self.processStartedAt = processStartedAt
        self.expiresAt = expiresAt
    }

    /// Returns whether the lease still prevents the stop of other nodes.
    ///
    /// - Parameter lastStart: The last start that `node` has reported, or nil if it is unknown.
    package func isHeld(at now: WallTime, lastStart: WallTime?) -> Bool {
        now < expiresAt && (lastStart ?? .zero) <= processStartedAt
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(node.raw)
        writer.varint(processStartedAt)
        writer.varint(expiresAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        node = NodeID(try reader.u32())
        processStartedAt = try reader.wallTime()
        expiresAt = try reader.wallTime()
    }
}

/// A fact that replaces or deletes the stop lease.
package struct StopLeaseSet: FactPayload {
    package static var kind: UInt8 { 97 }
    package var restoreRule: RestoreRule { .undo }
    package var lease: StopLease?

    package init(_ lease: StopLease?) { self.lease = lease }

    package func encode(into writer: inout ByteWriter) {
        writer.bool(lease != nil)
        lease?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        lease = try reader.bool() ? try StopLease(from: &reader) : nil
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.stopLease
        if let lease { rows.put(key, lease) } else { rows.delete(key) }
    }
}

/// A compare-and-swap of the stop lease. The sender decides whether the previous lease has ended,
/// because that depends on the node reports.
package struct SetStopLease: CommandPayload {
    package var lease: StopLease?
    package var previous: StopLease?

    package init(_ lease: StopLease?, replacing previous: StopLease?) {
        self.lease = lease
        self.previous = previous
    }

    package static var kind: UInt8 { 78 }

    package func encode(into writer: inout ByteWriter) {
        StopLeaseSet(lease).encode(into: &writer)
        StopLeaseSet(previous).encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        lease = try StopLeaseSet(from: &reader).lease
        previous = try StopLeaseSet(from: &reader).lease
    }

    package var scopes: [ByteString] { ["nodes"] }
    /// Enlarging a full disk can require a restart.
    package static var isUrgent: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard try decider.rows.stopLease() == previous else { return .rejected(.changedMeanwhile) }
        return .append([.stopLeaseSet(StopLeaseSet(lease))], .done)
    }
}

extension StateKeys {
    var stopLease: RowKey<StopLease> { RowKey(key(.stopLease)) }
}

extension StateReader {
    /// Returns the last stop lease, which may have ended.
    package func stopLease() throws -> StopLease? { try self[keys.stopLease] }
}
