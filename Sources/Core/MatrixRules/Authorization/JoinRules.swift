package import MatrixModel

/// The value of `join_rule`, which determines how users can join a room.
package enum JoinRule: String, Hashable, Sendable, CaseIterable {
    case `public`
    case knock
    case invite
    case `private`
    case restricted
    case knockRestricted = "knock_restricted"

    /// Whether users may knock.
    package var allowsKnocking: Bool { self == .knock || self == .knockRestricted }
    /// Whether members of certain rooms may join without an invitation.
    package var isRestricted: Bool { self == .restricted || self == .knockRestricted }

    /// Returns whether the authorization rules of `version` know this rule.
    package func exists(in version: RoomVersion) -> Bool {
        switch self {
        case .public, .invite, .private: true
        case .knock: version.hasKnocking
        case .restricted: version.hasRestrictedJoins
        case .knockRestricted: version.hasRestrictedKnocking
        }
    }
}

/// The content of `m.room.join_rules`, decoded once when the event becomes current.
package struct JoinRules: Equatable, Sendable {
    /// The join rule, or nil if it is unknown. An unknown rule allows no joins or knocks.
    package let rule: JoinRule?
    /// The rooms whose members may join under a restricted rule, from `allow` entries of type
    /// `m.room_membership`. Malformed entries and other types are ignored.
    package let allowedRooms: [RoomID]

    package init(_ rule: JoinRule?, allowedRooms: [RoomID] = []) {
        self.rule = rule
        self.allowedRooms = allowedRooms
    }

    /// Returns the rule, or nil if `version` does not support it.
    func rule(in version: RoomVersion) -> JoinRule? {
        rule.flatMap { $0.exists(in: version) ? $0 : nil }
    }

    /// The join rules of a room without an `m.room.join_rules` event.
    package static let absent = JoinRules(.invite)
}

extension JoinRules {
    /// Decodes the content leniently, because the authorization rules do not validate it before it
    /// becomes current state.
    package init(_ content: JSONView?) {
        let rule = content?["join_rule"]?.string.flatMap { JoinRule(rawValue: $0) }
        var rooms: [RoomID] = []
        if rule?.isRestricted == true, let allow = content?["allow"]?.elements {
            var seen: Set<RoomID> = []
            for entry in allow where entry["type"]?.isString("m.room_membership") == true {
                if let room = entry["room_id"]?.string.flatMap({ RoomID($0) }),
                    seen.insert(room).inserted
                {
                    rooms.append(room)
                }
            }
        }
        self.init(rule, allowedRooms: rooms)
    }
}
