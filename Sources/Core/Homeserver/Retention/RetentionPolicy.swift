import MatrixModel
package import Primitives
package import Projections

/// The server's policy for how long messages are kept. The control partition stores it.
///
/// All lifetimes are in milliseconds, and a nil lifetime means for ever.
package struct RetentionPolicy: Row, Hashable {
    /// The range to which the `max_lifetime` of a room's `m.room.retention` event is clamped.
    package struct Bounds: Hashable, Sendable {
        package var min: UInt64
        package var max: UInt64?

        package init(min: UInt64, max: UInt64?) {
            self.min = min
            self.max = max
        }
    }

    /// The lifetime of messages in rooms that have no effective `m.room.retention` event.
    package var defaultLifetime: UInt64?
    /// The bounds for rooms. If they are nil, `m.room.retention` has no effect.
    package var bounds: Bounds?

    package init(defaultLifetime: UInt64? = nil, bounds: Bounds? = nil) {
        self.defaultLifetime = defaultLifetime
        self.bounds = bounds
    }

    /// Returns the lifetime of the messages in a room.
    ///
    /// - Parameter requested: The room's `max_lifetime`, or nil if it has none.
    package func lifetime(requested: UInt64?) -> UInt64? {
        guard let bounds, let requested else { return defaultLifetime }
        return min(max(requested, bounds.min), bounds.max ?? .max)
    }

    /// Returns whether any room, existing or possible, has a shorter lifetime than under `old`.
    package func shortens(_ old: RetentionPolicy) -> Bool {
        // Clamping is monotonic, so it is sufficient to compare the extreme requests.
        [nil, 0, UInt64.max].contains {
            lifetime(requested: $0) ?? .max < old.lifetime(requested: $0) ?? .max
        }
    }

    /// Returns the lifetime of the messages in a room whose `m.room.retention` event is `event`.
    package func lifetime(under event: StoredEvent?) -> UInt64? {
        lifetime(requested: RoomRetention.requestedLifetime(in: event?.clear))
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(defaultLifetime ?? 0)
        writer.bool(bounds != nil)
        guard let bounds else { return }
        writer.varint(bounds.min)
        writer.varint(bounds.max ?? 0)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let lifetime = try reader.varint()
        defaultLifetime = lifetime == 0 ? nil : lifetime
        guard try reader.bool() else { return }
        let (lower, upper) = (try reader.varint(), try reader.varint())
        bounds = Bounds(min: lower, max: upper == 0 ? nil : upper)
    }
}

extension StateKeys {
    var retentionPolicy: RowKey<RetentionPolicy> { RowKey(key(.retentionPolicy)) }
    var expiryPause: RowKey<BareRow> { RowKey(key(.expiryPause)) }
}

extension StateReader {
    /// Returns the retention policy. Call it on the control partition.
    package func retentionPolicy() throws -> RetentionPolicy {
        try self[keys.retentionPolicy] ?? RetentionPolicy()
    }

    /// Returns whether a restore has paused expiry. Call it on the control partition.
    package func isExpiryPaused() throws -> Bool { try self[keys.expiryPause] != nil }
}
