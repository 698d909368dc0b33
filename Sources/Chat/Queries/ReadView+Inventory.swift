import Homeserver
package import MatrixModel
package import Primitives
import Projections

/// The queries over all accounts, aliases and rooms, for administrators.
extension ReadView {
    /// Returns the last recorded use of a device, for each user who has a device.
    package func lastActivityByUser() throws -> [UserID: WallTime] {
        var times: [UserID: WallTime] = [:]
        for rows in served.map(reader) {
            try rows.rows(rows.keys.accessTokens) { _, token in
                times[token.userID] = max(token.usedAt, times[token.userID] ?? .zero)
                return true
            }
        }
        return times
    }

    /// Returns the value of `lastActivityByUser` for one user.
    package func lastActivity(of user: UserID) throws -> WallTime? {
        let rows = home(of: user)
        return try rows.devices(user).compactMap { try rows.token($0.row.tokenMAC)?.usedAt }.max()
    }

    /// Returns the accounts that may have granted access to an AI agent, sorted by user ID.
    package func accountsWithAgentGrants() throws -> [AccountView] {
        try served.flatMap { try reader($0).usersWithAgentGrants() }.sorted()
            .compactMap { try account($0) }
    }

    /// Returns the result of `StateReader.usersWithLoginRows` for all partitions.
    package func usersWithLoginRows() throws -> Set<UserID> {
        Set(try served.flatMap { try reader($0).usersWithLoginRows() })
    }

    /// Returns the display names of the users in the user directory, which caches them.
    package func displayNames() throws -> [UserID: String] {
        try service.directoryUsers().compactMapValues(\.profile.displayName)
    }

    /// Returns all rooms, in no particular order.
    package func allRooms() throws -> [RoomMetadata] {
        try served.map(reader).flatMap { rows in
            try rows.named(rows.keys.rooms, as: RoomID.self).compactMap {
                try RoomMetadata(RoomRows($0.name, $0.row, rows, service.renderer), self)
            }
        }
    }

    /// Returns a user ID that satisfies a condition. It examines every account.
    package func anyUser(where matches: (UserID) -> Bool) throws(MatrixError) -> UserID? {
        try anyID(in: \.accounts, where: matches)
    }

    /// Returns a room alias that satisfies a condition. It examines every alias.
    package func anyAlias(where matches: (RoomAlias) -> Bool) throws(MatrixError) -> RoomAlias? {
        try anyID(in: \.aliases, where: matches)
    }

    private func anyID<ID: ByteStringRepresentable, Value: RowValue>(
        in table: (StateKeys) -> RowPrefix<Value>,
        where matches: (ID) -> Bool
    ) throws(MatrixError) -> ID? {
        try mappingErrors {
            var found: ID?
            for rows in served.map(reader) where found == nil {
                try rows.scan(table(rows.keys), from: nil) { rest, _ in
                    if let id = rest.last(as: ID.self), matches(id) { found = id }
                    return found == nil
                }
            }
            return found
        }
    }

    /// Returns the room ID that `text` is or, if `text` is an existing alias, points to.
    package func roomID(named text: String) throws(MatrixError) -> RoomID? {
        switch RoomReference(text) {
        case nil: nil
        case .id(let roomID): roomID
        case .alias(let name): try alias(name)?.roomID
        }
    }

    /// Returns the name or the main alias of a room, or nil if it has none or is unavailable.
    package func title(of roomID: RoomID) -> String? {
        guard let room = try? metadata(of: roomID) else { return nil }
        return try? room.name() ?? room.alias()
    }

    /// Returns the metadata of a room, or nil if the room does not exist.
    package func metadata(of roomID: RoomID) throws -> RoomMetadata? {
        try rows(of: roomID).flatMap { try RoomMetadata($0, self) }
    }
}
