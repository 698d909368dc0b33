import Encryption
package import Homeserver
package import MatrixModel
package import Primitives
import Projections

/// What a row says, and which row that is: an edit names it, and is refused where another one took its
/// place meanwhile.
package struct Stored<Value: Sendable>: Sendable {
    package let value: Value
    /// Log index that set it; zero where there is none.
    package let index: LogIndex
    package init(value: Value, index: LogIndex) {
        self.value = value
        self.index = index
    }
}

/// One account in one view: its rows, and what its key has sealed.
package struct AccountView: Sendable {
    package let userID: UserID
    private let row: AccountRow
    private let view: ReadView

    init(_ userID: UserID, _ row: AccountRow, _ view: ReadView) {
        self.userID = userID
        self.row = row
        self.view = view
    }

    package var keyID: UInt64 { row.keyID }
    package var createdAt: WallTime { row.createdAt }
    package var isAdministrator: Bool { row.isAdministrator }
    package var isDeactivated: Bool { row.isDeactivated }
    /// Nobody's: it speaks for the server.
    package var isSpeaker: Bool { userID.isSpeaker }

    package var locks: AccountLocks { row.locks }

    /// What opens the account beside its password.
    package func factors() throws(MatrixError) -> Factors {
        try view.answering {
            let sealed = try view.home(of: userID).sealedFactors(of: userID)
            let bytes = try sealed.flatMap { try view.opener.open($0, for: .factors(userID)) }
            return try bytes.map { try Factors(versioned: $0[...]) } ?? Factors()
        }
    }

    /// Where their `warbler` is logged in.
    package func deskLogins() throws -> [ExpiringName] {
        try view.home(of: userID).deskLogins(of: userID)
    }

    /// What is confirmed by this password holds as long as the number is the same.
    package var passwordVersion: UInt64 { row.passwordVersion }

    /// Networks that the user logged in from, by the names that the gateways give them.
    package var networks: [UInt64] { row.networks }

    package func passwordHash() throws(MatrixError) -> String? {
        try open(row.sealedCredentials, .credentials(userID))
    }

    /// Whether any password opens it. People whom another system knows may have none here.
    package var hasPassword: Bool {
        get throws(MatrixError) { try passwordHash()?.hasPrefix("$") ?? false }
    }

    package func profile() throws(MatrixError) -> Profile { try storedProfile().value }

    /// The profile, to be replaced by one that is made from it.
    package func storedProfile() throws(MatrixError) -> Stored<Profile> {
        try view.answering {
            let row = try view.home(of: userID).profile(userID)
            let bytes = try row.flatMap { try view.opener.open($0.sealed, for: .profile(userID)) }
            return Stored(
                value: try bytes.map { try Profile($0) } ?? Profile(),
                index: row?.index ?? .zero
            )
        }
    }

    /// The account as others see it in a room.
    package func member() throws(MatrixError) -> Member {
        let profile = try profile()
        return Member(
            userID: userID,
            keyID: row.keyID,
            displayName: profile.displayName,
            avatarURL: profile.avatarURL
        )
    }

    package func joinedRoomCount() throws(MatrixError) -> Int {
        try view.answering { try view.rooms(of: userID).count }
    }

    /// An item of account data, a JSON object; `roomID` is nil for global ones.
    package func accountData(
        _ type: ByteString,
        in roomID: RoomID? = nil
    ) throws(MatrixError) -> [UInt8]? {
        try view.answering { try view.accountData(userID, roomID, type) }
    }

    /// The same, to be replaced by one that is made from it.
    package func storedAccountData(
        _ type: ByteString,
        in roomID: RoomID? = nil
    ) throws(MatrixError) -> Stored<[UInt8]?> {
        try view.answering { try view.storedAccountData(userID, roomID, type) }
    }

    /// A stored filter: the JSON object as it was given.
    package func filter(_ id: String) throws(MatrixError) -> [UInt8]? {
        try view.answering { try view.filter(userID, id) }
    }

    /// Expired ones may be among them.
    package func openIDTokens() throws(MatrixError) -> [ExpiringName] {
        try view.answering { try view.home(of: userID).openIDTokens(of: userID) }
    }

    /// Whether a command of the account is known to have happened.
    package func hasAnswer(to command: CommandID) throws(MatrixError) -> Bool {
        try view.answering {
            let rows = view.home(of: userID)
            return try rows[rows.keys.commandResult(command)] != nil
        }
    }

    package func roomsJoined() throws(MatrixError) -> [RoomID] {
        try view.answering { try view.rooms(of: userID) }
    }

    // MARK: Devices

    package struct Device: Sendable {
        package let id: DeviceID
        /// Nil for none, and for one that is erased.
        package let name: String?
    }

    package func deviceIDs() throws(MatrixError) -> [DeviceID] {
        try view.answering { try view.home(of: userID).devices(userID).map(\.deviceID) }
    }

    package func devices() throws(MatrixError) -> [Device] {
        let rows = try view.answering { try view.home(of: userID).devices(userID) }
        var devices: [Device] = []
        for (id, row) in rows { devices.append(try device(id, row)) }
        return devices
    }

    package func device(_ id: DeviceID) throws(MatrixError) -> Device? {
        let row = try view.answering { try view.home(of: userID).device(userID, id) }
        guard let row else { return nil }
        return try device(id, row)
    }

    private func device(_ id: DeviceID, _ row: DeviceRow) throws(MatrixError) -> Device {
        Device(id: id, name: try open(row.sealedName, .device(userID, id)))
    }

    private func open(_ sealed: [UInt8], _ binding: ItemBinding) throws(MatrixError) -> String? {
        try view.answering {
            try view.opener.open(sealed, for: binding).map { String(decoding: $0, as: UTF8.self) }
        }
    }
}
