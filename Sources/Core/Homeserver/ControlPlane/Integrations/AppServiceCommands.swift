package import MatrixModel
package import Primitives

/// A command that creates an account that only an application service can use.
package struct CreateBridgedAccount: UserCommand {
    package var userID: UserID

    package init(userID: UserID) { self.userID = userID }

    package static var kind: UInt8 { 170 }

    package func encode(into writer: inout ByteWriter) { writer.string(userID) }

    package init(from reader: inout ByteReader) throws(DecodeError) { userID = try reader.string() }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.createAccount(userID, context) { _, _ in
            [.accountLocked(AccountLocked(userID: userID, locks: .bridged))]
        }
    }
}

/// A command that adds a device for an application service. Unlike `AddDevice`, it accepts a
/// bridged account, and it writes no audit entry of its own.
package struct AddAppServiceDevice: UserCommand {
    package var device: AddDevice

    package init(_ device: AddDevice) { self.device = device }

    package static var kind: UInt8 { 171 }
    package var userID: UserID { device.userID }

    package func encode(into writer: inout ByteWriter) { device.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        device = try AddDevice(from: &reader)
    }

    package var scopes: [ByteString] { device.scopes }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try device.decide(in: &decider, context, refusing: .integration)
    }
}
