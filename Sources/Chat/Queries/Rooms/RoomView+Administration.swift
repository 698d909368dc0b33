package import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Sync

/// The properties of a room that determine how administrators can manage it.
extension RoomView {
    /// Whether the room's key was destroyed.
    package var isErased: Bool {
        if case .destroyed = view.decryptor.key(keyID) { true } else { false }
    }

    /// Classifies the room.
    package func kind() throws(MatrixError) -> RoomKind {
        if try content("m.room.create")?["type"]?.isString("m.space") == true { return .space }
        if try joinRules().rule == .public { return .public }
        return try view.mappingErrors { try isDirect() ? .direct : .private }
    }

    /// Returns whether an administrator has archived the room.
    package func isArchived() throws(MatrixError) -> Bool {
        try view.mappingErrors {
            try rows.state("m.room.power_levels", in: room).map { RoomArchive.isMarked($0.event) }
                ?? false
        }
    }

    /// Returns whether the room has never had a member. Only the server creates such rooms.
    package func isUnused() throws -> Bool { try counts().members == 0 }

    /// Returns the joined members who can change the power levels, sorted by user ID.
    package func administrators() throws(MatrixError) -> [UserID] {
        try view.mappingErrors {
            guard let power = try power() else { return [] }
            var candidates = Set(power.create.additionalCreators + [power.create.creator])
            if let levels = power.levels { candidates.formUnion(levels.users.keys) }
            if power.level(for: .usersDefault) >= power.administratorLevel {
                candidates = Set(try currentMembers())
            }
            return try candidates.sorted().filter {
                try power.level(of: $0) >= power.administratorLevel && membership(of: $0) == .join
            }
        }
    }

    /// Returns whether a user is or was the last administrator of a room that other users still use.
    package func needsSuccessor(to user: UserID) throws -> Bool {
        guard let power = try power(), power.level(of: user) >= power.administratorLevel,
            try isShared(beyond: user), try replacement() == nil, try !isArchived()
        else { return false }
        return try administrators().allSatisfy { $0 == user }
    }

    /// Returns the current state events of a user that the room's other members depend on.
    package func sharedState(sentBy user: UserID) throws -> [EventID] {
        guard try isShared(beyond: user) else { return [] }
        var found: [EventID] = []
        for type in StoredEvent.sharedTypes {
            try rows.states(of: room, type: type) {
                let event = $0.event
                if event.sender == user, event.isSharedState {
                    found.append(event.eventID)
                }
                return true
            }
        }
        return found
    }

    /// Returns the file of the room's avatar if the given event is the current avatar.
    package func avatarFile(setBy eventID: EventID) throws -> MediaID? {
        guard try stateEventID("m.room.avatar") == eventID,
            let event = try view.rows(of: roomID)?.currentState("m.room.avatar"),
            let url = try JSONDocument(parsing: event.content).root["url"]?.string
        else { return nil }
        return view.mediaIDs(in: Array(url.utf8)).max().flatMap { MediaID($0.raw) }
    }

    private func counts() throws -> RoomCounts { try rows.head(room)?.counts ?? RoomCounts() }

    private func isShared(beyond user: UserID) throws -> Bool {
        let own: UInt32 = try membership(of: user) == .join ? 1 : 0
        return try counts().joined > own && kind() != .direct
    }

    /// The server's account joins only the server notice rooms.
    func isServerNoticeRoom() throws -> Bool {
        try room.creator.isServerNoticesUser && membership(of: room.creator) == .join
    }

    private func isDirect() throws -> Bool {
        if room.creator.isServerNoticesUser { return try isServerNoticeRoom() }
        // A creator must not be able to exempt a team's room from administration.
        guard try counts().members <= 2 else { return false }
        // Not every client sets `is_direct`, and the flag is erased with its sender.
        if try stateEventID("m.room.name") == nil, try stateEventID("m.room.canonical_alias") == nil
        {
            return true
        }
        // The invitations are the last events of the log entry that created the room.
        let start = StreamPosition(room.number)
        let end = StreamPosition(start.index.next, 0)
        var isDirect = false
        try view.rows(of: roomID)?.timeline(from: start, to: end, reverse: true) {
            if $0.header?.typeText == "m.room.member" {
                let content = try JSONDocument(parsing: $0.renderUncached().content).root
                isDirect = content["is_direct"]?.bool == true
            }
            return false
        }
        return isDirect
    }
}

extension RoomPower {
    fileprivate var administratorLevel: PowerLevel {
        levelToSend("m.room.power_levels", isState: true)
    }
}

extension ReadService {
    /// Returns every room in which a user has or had a membership, and a view of those rooms.
    package func roomsEverEntered(
        by user: UserID,
        _ consistency: ReadConsistency = .linearizable
    ) async throws -> (ids: [RoomID], view: ReadView) {
        let ids = try await latest([user]).home(of: user).memberships(user).map(\.roomID)
        return (ids, try await latest(ids, consistency))
    }
}
