package import MatrixModel

/// The effective power levels of a room, which combine its creators and its current
/// `m.room.power_levels`.
///
/// Keep one value for each room and replace it when either event changes. A query costs one
/// dictionary lookup.
package struct RoomPower: Sendable {
    /// Shared storage, so that a copy retains one reference instead of a dozen.
    private final class Storage: Sendable {
        let create: CreateContent
        let levels: PowerLevels?

        init(_ create: CreateContent, _ levels: PowerLevels?) {
            self.create = create
            self.levels = levels
        }
    }

    private let storage: Storage

    package init(create: CreateContent, levels: PowerLevels?) {
        storage = Storage(create, levels)
    }

    /// Decodes the contents of a room's create event and of its power levels event, if any. Returns
    /// nil if this server cannot support the room.
    package init?(create: JSONView?, by creator: UserID, levels: JSONView?) {
        guard let create = try? CreateContent(create, sender: creator) else {
            return nil
        }
        self.init(
            create: create,
            levels: levels.flatMap { try? PowerLevels($0, in: create.version) }
        )
    }

    package var create: CreateContent { storage.create }
    /// The power levels, or nil if the room has no `m.room.power_levels` event.
    package var levels: PowerLevels? { storage.levels }

    /// Returns a user's power level, whether or not the user is a member.
    package func level(of user: UserID) -> PowerLevel {
        if create.hasInfinitePower(user) { return .infinite }
        guard let levels else {
            // Up to room version 11, the creator has level 100 in a room without power levels.
            return !create.version.creatorsAreAboveLevels && user == create.creator ? 100 : 0
        }
        return levels.users[user] ?? level(for: .usersDefault)
    }

    /// Returns the level that `field` specifies, or its default.
    package func level(for field: PowerLevels.Field) -> PowerLevel {
        levels?[field] ?? field.defaultLevel
    }

    /// Returns the level required to send an event of this type. Does not apply to `m.room.member`,
    /// which has its own rules.
    package func levelToSend(_ type: String, isState: Bool) -> PowerLevel {
        levels?.events[PowerLevelKey(trusted: type)]
            ?? level(for: isState ? .stateDefault : .eventsDefault)
    }

    /// Returns the level required for a key of `notifications`, such as `room`.
    package func levelToNotify(_ key: String) -> PowerLevel {
        levels?.notifications[PowerLevelKey(trusted: key)] ?? 50
    }

    /// Returns whether `user` has the level that `field` requires.
    package func permits(_ user: UserID, _ field: PowerLevels.Field) -> Bool {
        level(of: user) >= level(for: field)
    }

    /// Returns whether `user` has the level to send an event of this type. Membership is not
    /// checked.
    package func permits(_ user: UserID, sending type: String, isState: Bool) -> Bool {
        level(of: user) >= levelToSend(type, isState: isState)
    }

    /// Returns whether a redaction by `redactor` takes effect on an event sent by `author`. The
    /// authorization rules accept any redaction event, so this is checked when the redaction is
    /// applied.
    ///
    /// This follows the Client-Server API: users may redact their own events, and need the redact
    /// level for other users' events. The room version specification lets users of the same
    /// *server* redact each other's events, but it assumes that the server has already made this
    /// check.
    package func permitsRedaction(by redactor: UserID, of author: UserID) -> Bool {
        redactor == author || permits(redactor, .redact)
    }

    /// Returns whether `user`, who must be joined, may authorise restricted joins through
    /// `join_authorised_via_users_server`.
    package func permitsAuthorisingJoins(_ user: UserID) -> Bool { permits(user, .invite) }
}
