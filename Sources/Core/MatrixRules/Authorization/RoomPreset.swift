package import MatrixModel

/// A `createRoom` preset, which determines a new room's initial state. Contents are returned as
/// serialised JSON.
package enum RoomPreset: String, Hashable, Sendable, CaseIterable {
    case privateChat = "private_chat"
    case trustedPrivateChat = "trusted_private_chat"
    case publicChat = "public_chat"

    /// Selects the default preset for a request that specifies none.
    package init(isPublic: Bool) { self = isPublic ? .publicChat : .privateChat }

    package var joinRule: JoinRule { self == .publicChat ? .public : .invite }
    package var historyVisibility: HistoryVisibility { .shared }
    package var allowsGuests: Bool { self != .publicChat }

    /// Whether users invited at creation get the creator's power. Up to room version 11 they are
    /// listed with the creator's level, and from version 12 they are added to
    /// `additional_creators`.
    package var trustsInvitees: Bool { self == .trustedPrivateChat }

    /// Returns the `additional_creators` of the create event: the requested users and, if the
    /// preset trusts them, the invitees, without duplicates or the creator.
    ///
    /// The result is empty before room version 12, where invitees are listed in the power levels
    /// instead.
    package func additionalCreators(
        version: RoomVersion,
        creator: UserID,
        requested: [UserID],
        invitees: [UserID]
    ) -> [UserID] {
        guard version.creatorsAreAboveLevels else { return [] }
        var seen: Set<UserID> = [creator]
        return (requested + (trustsInvitees ? invitees : [])).filter { seen.insert($0).inserted }
    }

    /// Content of `m.room.join_rules`.
    package var joinRulesContent: [UInt8] { object("join_rule", joinRule.rawValue) }
    /// Content of `m.room.history_visibility`.
    package var historyVisibilityContent: [UInt8] {
        object("history_visibility", historyVisibility.name)
    }
    /// Content of `m.room.guest_access`.
    package var guestAccessContent: [UInt8] {
        object("guest_access", allowsGuests ? "can_join" : "forbidden")
    }

    /// Returns the content of the first `m.room.power_levels` event.
    ///
    /// - Parameter invitees: The users invited at creation. Used only if `trustsInvitees` is true.
    /// - Parameter override: The `power_level_content_override`. Each of its properties completely
    ///   replaces the default one.
    package func powerLevelsContent(
        version: RoomVersion,
        creator: UserID,
        invitees: [UserID] = [],
        override: JSONView? = nil
    ) -> [UInt8] {
        let creatorsAreListed = !version.creatorsAreAboveLevels
        var users: [JSONValue.Member] = []
        if creatorsAreListed {
            users.append(.init(creator.raw, 100))
            if trustsInvitees {
                for user in invitees where !users.contains(where: { $0.key == user.raw }) {
                    users.append(.init(user.raw, 100))
                }
            }
        }
        var content: JSONValue = [
            "ban": 50,
            "events": [
                "m.room.avatar": 50,
                "m.room.canonical_alias": 50,
                "m.room.encryption": 100,
                "m.room.history_visibility": 100,
                "m.room.name": 50,
                "m.room.power_levels": 100,
                "m.room.server_acl": 100,
                // From room version 12, this exceeds every listed level, so that only creators can
                // upgrade the room.
                "m.room.tombstone": creatorsAreListed ? 100 : 150,
            ],
            "events_default": 0,
            "invite": self == .publicChat ? 50 : 0,
            "kick": 50,
            "redact": 50,
            "state_default": 50,
            "users": .object(users),
            "users_default": 0,
        ]
        content.merge(override.flatMap { JSONValue($0).members } ?? [])
        return content.serialized()
    }

    private func object(_ key: StaticString, _ value: String) -> [UInt8] {
        var writer = JSONWriter(reserving: 40)
        writer.object { $0.member(key, value) }
        return writer.finish()
    }
}

extension JSONView {
    fileprivate static func members(of view: JSONView?) -> [JSONMember] {
        view.map { Array($0.members) } ?? []
    }
}
