import Encryption
import Homeserver
import Keyspace
package import MatrixModel
import MatrixRules
package import Primitives
import Projections

/// Whom an access token was given to.
package struct TokenOwner: Sendable {
    package let userID: UserID
    package let deviceID: DeviceID
    /// The account's key.
    package let keyID: UInt64
    package let isLocked: Bool
    /// Of tokens that are renewed: the latest renewal whose tokens the client uses.
    package let renewal: UInt64
    /// When it began to.
    package let renewedAt: WallTime
}

extension ReadView {
    /// Nil where there is no such account.
    package func account(_ userID: UserID) throws(MatrixError) -> AccountView? {
        try answering {
            try home(of: userID).account(userID).map { AccountView(userID, $0, self) }
        }
    }

    /// Whose account somebody of another system has, by the name that the gateways give them.
    package func foreignAccount(_ name: String) throws(MatrixError) -> UserID? {
        try answering { try home(of: ByteString(name)).foreignAccount(name) }
    }

    /// Every account there is, by user ID.
    package func accounts() throws(MatrixError) -> [AccountView] {
        try answering {
            var found: [AccountView] = []
            for partition in served {
                try reader(partition).accounts { userID, row in
                    found.append(AccountView(userID, row, self))
                    return true
                }
            }
            return found.sorted { $0.userID < $1.userID }
        }
    }

    package func owner(of tokenMAC: [UInt8], in partition: PartitionID) throws -> TokenOwner? {
        let rows = reader(partition)
        guard let token = try rows.token(tokenMAC), let account = try rows.account(token.userID),
            !account.isDeactivated
        else { return nil }
        return TokenOwner(
            userID: token.userID,
            deviceID: token.deviceID,
            keyID: account.keyID,
            isLocked: !account.locks.isEmpty,
            renewal: token.renewal,
            renewedAt: token.renewedAt
        )
    }

    /// Rooms that a user is in.
    func rooms(of userID: UserID) throws -> [RoomID] {
        try home(of: userID).memberships(userID)
            .filter { $0.row.membership == Membership.join.word }.map(\.roomID)
    }

    /// `GET /joined_rooms`
    package func joinedRooms(by requester: Requester) throws(MatrixError) -> [UInt8] {
        try answering {
            var writer = JSONWriter()
            writer.beginObject()
            writer.key("joined_rooms")
            writer.beginArray()
            for roomID in try rooms(of: requester.userID) { writer.string(roomID) }
            writer.endArray()
            writer.endObject()
            return writer.finish()
        }
    }

    // MARK: What is sealed

    /// An item of account data; `roomID` is nil for global ones. Nil for none, and for what is
    /// erased.
    func accountData(_ userID: UserID, _ roomID: RoomID?, _ type: ByteString) throws -> [UInt8]? {
        try storedAccountData(userID, roomID, type).value
    }

    /// The same with the row that it is from.
    func storedAccountData(
        _ userID: UserID,
        _ roomID: RoomID?,
        _ type: ByteString
    ) throws -> Stored<[UInt8]?> {
        let row = try home(of: userID).accountData(userID, roomID, type)
        let content = try row.flatMap {
            try opener.open($0.sealed, for: .accountData(userID, roomID, type))
        }
        return Stored(value: content, index: row?.index ?? .zero)
    }

    /// A stored filter, as it was given.
    func filter(_ userID: UserID, _ id: String) throws -> [UInt8]? {
        guard let row = try home(of: userID).filter(userID, id) else { return nil }
        return try opener.open(row.sealed, for: .filter(userID, id))
    }
}
