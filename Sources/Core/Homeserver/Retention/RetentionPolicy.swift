package import Projections

extension RetentionPolicy {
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
