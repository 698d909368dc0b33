package import MatrixModel
package import Primitives

/// A wrapper for a command that the user confirmed with their password. It is rejected if
/// `passwordVersion` has changed since the confirmation.
package struct Confirmed: UserCommand {
    package var userID: UserID
    /// The version of the password that was checked.
    package var passwordVersion: UInt64
    package var action: Command.Action
    package init(userID: UserID, passwordVersion: UInt64, action: Command.Action) {
        self.userID = userID
        self.passwordVersion = passwordVersion
        self.action = action
    }

    package static var kind: UInt8 { 33 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(passwordVersion)
        Command.write(action.payload, into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        passwordVersion = try reader.varint()
        var ahead = reader
        guard ![Self.kind, Audited.kind, UsingReserve.kind].contains(try ahead.u8()) else {
            throw .invalid("nested password confirmation")
        }
        action = try Command.Action(from: &reader)
    }

    package var scopes: [ByteString] { action.payload.scopes + [ByteString(userID)] }
    package var isAllowedOnLowDisk: Bool { action.isAllowedOnLowDisk }
    package var largestContent: Int { action.largestContent }
    package var bytesRecorded: Int { action.bytesRecorded }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try decider.passwordVersion(of: userID) == passwordVersion else {
            return .rejected(
                .forbidden(
                    "The password was changed or all devices were logged out during this request. Log in again."
                )
            )
        }
        return try action.payload.decide(in: &decider, context)
    }
}
