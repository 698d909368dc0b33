/// The arguments of `retention.preview` and `retention.set`. A nil value stays unchanged.
///
/// A lifetime is `forever`, or a number with one of the units `s`, `m`, `h`, `d` and `y`.
package struct RetentionRequest: Codable, Sendable {
    package var defaultLifetime: String?
    package var roomMin: String?
    package var roomMax: String?
    /// Whether to remove the bounds, so that `m.room.retention` has no effect.
    package var ignoreRooms: Bool
    /// Whether the change may shorten a lifetime. A remote caller then needs two-person approval.
    package var shorten: Bool

    package init(
        defaultLifetime: String? = nil,
        roomMin: String? = nil,
        roomMax: String? = nil,
        ignoreRooms: Bool = false,
        shorten: Bool = false
    ) {
        (self.defaultLifetime, self.roomMin, self.roomMax) = (defaultLifetime, roomMin, roomMax)
        (self.ignoreRooms, self.shorten) = (ignoreRooms, shorten)
    }
}

/// A retention policy and the state of expiry.
package struct RetentionResponse: Codable, Sendable {
    package var defaultLifetime: String
    /// The bounds for `m.room.retention`, or nil if that event has no effect.
    package var roomMin: String?
    package var roomMax: String?
    /// Whether a point-in-time restore has paused expiry.
    package var paused: Bool
    /// Whether the policy shortens a lifetime. In a status, whether resuming expires audit entries.
    package var shortens: Bool?
    /// The messages that are already older than the policy allows.
    package var deletes: RetentionDeletion?
    /// What happens to uploaded files, which the policy does not cover. Nil if no message expires.
    package var files: String?
    package var nextStep: String?

    package init(defaultLifetime: String, paused: Bool) {
        (self.defaultLifetime, self.paused) = (defaultLifetime, paused)
    }
}

/// The amount of data that a retention policy deletes immediately.
package struct RetentionDeletion: Codable, Sendable {
    package var messages: Int64 = 0
    package var rooms: Int64 = 0
    package var bytes: Int64 = 0

    package init() {}
}
