package import MatrixModel
package import Primitives

/// The input of anomaly detection: what one node observed in about one second. It contains counts
/// and sizes, but no rooms and no message content.
package struct Activity: Versioned {
    /// The maximum length of each list.
    package static let itemsMax = 20_000

    /// A quantity that is compared with the user's baseline.
    package enum Measure: Int, CaseIterable, Sendable {
        case historyBytes, downloadBytes, messages, invitations
    }

    /// An attempt to prove an identity with a password or a second factor.
    package struct Login: Hashable, Sendable {
        /// The account, or nil if no account has the name that was entered.
        package var userID: UserID?
        /// A keyed hash of the name that was entered. The name itself may be a password.
        package var nameHash: UInt32
        /// The client's IPv4 address or IPv6 /48.
        package var network: IPAddress
        package var succeeded: Bool

        package init(userID: UserID?, nameHash: UInt32, network: IPAddress, succeeded: Bool) {
            (self.userID, self.nameHash) = (userID, nameHash)
            (self.network, self.succeeded) = (network, succeeded)
        }
    }

    /// The requests of one session from one network.
    package struct SessionUse: Hashable, Sendable {
        package var userID: UserID
        package var deviceID: DeviceID
        /// The client's IPv4 address or IPv6 /48.
        package var network: IPAddress
        /// The amount of each `Measure`, indexed by its raw value.
        package var amounts: SIMD4<UInt64>

        package init(
            userID: UserID,
            deviceID: DeviceID,
            network: IPAddress,
            amounts: SIMD4<UInt64> = .zero
        ) {
            (self.userID, self.deviceID) = (userID, deviceID)
            (self.network, self.amounts) = (network, amounts)
        }
    }

    /// A remote admin command that changes something.
    package struct AdminAction: Hashable, Sendable {
        package var userID: UserID
        /// The name of the command, such as `role.assign`.
        package var command: String
        /// Whether the command grants access, or exports or destroys data.
        package var isSensitive: Bool

        package init(userID: UserID, command: String, isSensitive: Bool) {
            (self.userID, self.command, self.isSensitive) = (userID, command, isSensitive)
        }
    }

    package var logins: [Login] = []
    package var sessions: [SessionUse] = []
    package var adminActions: [AdminAction] = []

    package init() {}

    package var isEmpty: Bool { logins.isEmpty && sessions.isEmpty && adminActions.isEmpty }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(logins.count)
        for login in logins {
            writer.optional(login.userID)
            writer.u32(login.nameHash)
            writer.address(login.network)
            writer.bool(login.succeeded)
        }
        writer.varint(sessions.count)
        for use in sessions {
            writer.string(use.userID)
            writer.string(use.deviceID)
            writer.address(use.network)
            for index in 0..<4 { writer.varint(use.amounts[index]) }
        }
        writer.varint(adminActions.count)
        for action in adminActions {
            writer.string(action.userID)
            writer.string(action.command)
            writer.bool(action.isSensitive)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        logins = try reader.list(limit: Self.itemsMax) { reader throws(DecodeError) in
            Login(
                userID: try reader.optionalString(),
                nameHash: try reader.u32(),
                network: try reader.address(),
                succeeded: try reader.bool()
            )
        }
        sessions = try reader.list(limit: Self.itemsMax) { reader throws(DecodeError) in
            var use = SessionUse(
                userID: try reader.string(),
                deviceID: try reader.string(),
                network: try reader.address()
            )
            for index in 0..<4 { use.amounts[index] = try reader.varint() }
            return use
        }
        adminActions = try reader.list(limit: Self.itemsMax) { reader throws(DecodeError) in
            AdminAction(
                userID: try reader.string(),
                command: try reader.string(),
                isSensitive: try reader.bool()
            )
        }
    }
}
