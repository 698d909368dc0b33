package import Primitives
package import Projections

extension StopLease {
    /// The lifetime of a lease. It covers a restart and the default limits of `cluster check`.
    package static let lifetimeMilliseconds: UInt64 = 15 * 60 * 1_000

    /// Returns whether the lease still prevents the stop of other nodes.
    ///
    /// - Parameter lastStart: The last start that `node` has reported, or nil if it is unknown.
    package func isHeld(at now: WallTime, lastStart: WallTime?) -> Bool {
        now < expiresAt && (lastStart ?? .zero) <= processStartedAt
    }
}

extension StopLeaseSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.stopLease
        if let lease { rows.put(key, lease) } else { rows.delete(key) }
    }
}

extension SetStopLease {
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
