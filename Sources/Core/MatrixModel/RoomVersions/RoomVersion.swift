/// A room version that this server supports, described by feature flags.
///
/// Rules must test these flags and never the identifier, because the specification does not order
/// versions.
package struct RoomVersion: RawRepresentable, Hashable, Sendable, CaseIterable {
    package private(set) var rawValue: String
    /// Whether new rooms may have this version. Other versions occur only in imported rooms.
    package private(set) var isCreatable = true

    // MARK: Event format

    /// Whether event IDs use URL-safe Base64. Earlier versions use `/` and `+`.
    package private(set) var eventIDsAreURLSafe = false
    /// Whether numbers must be integers within ±(2^53−1). Earlier versions allow any JSON number.
    package private(set) var enforcesCanonicalJSON = false
    /// Whether the create event's content names the creator. In later versions the creator is the
    /// sender.
    package private(set) var createNamesCreator = true
    /// Whether a redaction names its target in the content instead of at the top level.
    package private(set) var redactsIsInContent = false
    /// Whether the room ID is the create event's ID with `!` in place of `$`. The create event then
    /// has no room ID.
    package private(set) var roomIDIsCreateHash = false
    /// Whether `auth_events` includes the create event. In later versions the room ID implies it.
    package private(set) var authEventsNameCreate = true
    /// The content that redaction preserves, by event type. Other types lose all content.
    package private(set) var keptContent: [String: KeptContent]

    // MARK: Authorization and state resolution

    /// Whether any user may set `m.room.aliases` for their own server, regardless of power level.
    package private(set) var aliasesBelongToServers = true
    /// Whether users are forbidden to change a `notifications` level that is above their own.
    package private(set) var guardsNotificationLevels = false
    /// Whether power levels may be strings, such as `"50"`.
    package private(set) var allowsStringPowerLevels = true
    package private(set) var hasKnocking = false
    /// Whether the version has the join rule `restricted` and joins that a member authorises.
    package private(set) var hasRestrictedJoins = false
    /// The join rule `knock_restricted`.
    package private(set) var hasRestrictedKnocking = false
    /// Whether the create event's sender and `additional_creators` outrank every power level. They
    /// must then not appear in `users`.
    package private(set) var creatorsAreAboveLevels = false

    // MARK: Versions

    /// Whether state resolution starts from the empty state (v2.1) instead of the unconflicted
    /// state (v2).
    package private(set) var resolvesFromEmptyState = false
}

/// The room versions, each defined by its changes from the previous one, as in the specification.
extension RoomVersion {
    package static let v3 = RoomVersion(first: "3")

    package static let v4 = RoomVersion("4", after: v3) {
        $0.eventIDsAreURLSafe = true
    }

    /// Changes only the validity rules for other servers' signing keys.
    package static let v5 = RoomVersion("5", after: v4) { _ in }

    package static let v6 = RoomVersion("6", after: v5) {
        $0.enforcesCanonicalJSON = true
        $0.keptContent["m.room.aliases"] = nil
        $0.aliasesBelongToServers = false
        $0.guardsNotificationLevels = true
    }

    package static let v7 = RoomVersion("7", after: v6) {
        $0.hasKnocking = true
    }

    package static let v8 = RoomVersion("8", after: v7) {
        $0.hasRestrictedJoins = true
        $0.keptContent["m.room.join_rules"] = .keys("allow", "join_rule")
    }

    package static let v9 = RoomVersion("9", after: v8) {
        $0.keptContent["m.room.member"] = .keys("join_authorised_via_users_server", "membership")
    }

    package static let v10 = RoomVersion("10", after: v9) {
        $0.allowsStringPowerLevels = false
        $0.hasRestrictedKnocking = true
    }

    package static let v11 = RoomVersion("11", after: v10) {
        $0.createNamesCreator = false
        $0.redactsIsInContent = true
        $0.keptContent["m.room.create"] = .everything
        $0.keptContent["m.room.member"] = .members([
            KeptMember("join_authorised_via_users_server"),
            KeptMember("membership"),
            KeptMember("third_party_invite", within: ["signed"]),
        ])
        $0.keptContent["m.room.power_levels"] = .keys(
            "ban",
            "events",
            "events_default",
            "invite",
            "kick",
            "redact",
            "state_default",
            "users",
            "users_default"
        )
        $0.keptContent["m.room.redaction"] = .keys("redacts")
    }

    package static let v12 = RoomVersion("12", after: v11) {
        $0.roomIDIsCreateHash = true
        $0.authEventsNameCreate = false
        $0.creatorsAreAboveLevels = true
        $0.resolvesFromEmptyState = true
    }

    /// Versions 1 and 2 differ from version 3 only in what federation needs, because clients treat
    /// event IDs as opaque.
    private static let importOnly = ["1", "2"].map { name in
        RoomVersion(name, after: v3) { $0.isCreatable = false }
    }

    /// The versions that new rooms may have.
    package static let allCases = [v3, v4, v5, v6, v7, v8, v9, v10, v11, v12]
}

extension RoomVersion {
    private init(first name: String) {
        rawValue = name
        // As a default value, this dictionary would also be built by each `init(rawValue:)`.
        keptContent = [
            "m.room.aliases": .keys("aliases"),
            "m.room.create": .keys("creator"),
            "m.room.history_visibility": .keys("history_visibility"),
            "m.room.join_rules": .keys("join_rule"),
            "m.room.member": .keys("membership"),
            "m.room.power_levels": .keys(
                "ban",
                "events",
                "events_default",
                "kick",
                "redact",
                "state_default",
                "users",
                "users_default"
            ),
        ]
    }

    private init(
        _ name: String,
        after previous: RoomVersion,
        _ change: (inout RoomVersion) -> Void
    ) {
        self = previous
        rawValue = name
        change(&self)
    }

    /// Returns nil for an unsupported version.
    package init?(rawValue: String) {
        guard let known = Self.byName[rawValue] else { return nil }
        self = known
    }

    /// An index by identifier, because every read of a room looks up its version.
    private static let byName = Dictionary(
        uniqueKeysWithValues: (importOnly + allCases).map { ($0.rawValue, $0) }
    )

    /// The identifier as it appears in `m.room.create`.
    package var identifier: String { rawValue }

    package static func == (a: RoomVersion, b: RoomVersion) -> Bool { a.rawValue == b.rawValue }
    package func hash(into hasher: inout Hasher) { hasher.combine(rawValue) }
}

extension RoomVersion: CustomStringConvertible {
    package var description: String { rawValue }
}
