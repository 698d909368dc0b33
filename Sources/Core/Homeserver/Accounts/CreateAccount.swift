import Encryption
package import MatrixModel
package import Primitives

/// A command that registers a user.
package struct CreateAccount: UserCommand {
    package var userID: UserID
    /// An encoded Argon2id hash. The leader encrypts it.
    package var passwordHash: String
    package var isAdministrator: Bool
    package var kind: AccountKind
    /// The device to log in immediately, or nil if the client inhibited the login.
    package var device: AddDevice?
    package init(
        userID: UserID,
        passwordHash: String,
        isAdministrator: Bool,
        kind: AccountKind = .other,
        device: AddDevice?
    ) {
        self.userID = userID
        self.passwordHash = passwordHash
        self.isAdministrator = isAdministrator
        self.kind = kind
        self.device = device
    }

    package static var kind: UInt8 { 20 }
    package static var version: UInt8 { 2 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(passwordHash)
        writer.u8(isAdministrator ? 1 : 0, with: kind)
        writer.bool(device != nil)
        device?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        passwordHash = try reader.string()
        (isAdministrator, kind) = try reader.boolWithKind()
        device = try reader.bool() ? try AddDevice(from: &reader) : nil
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        var result = CommandResult.done
        let decision = try decider.createAccount(
            userID,
            passwordHash: passwordHash,
            isAdministrator: isAdministrator,
            kind: kind,
            context
        ) { decider, key in
            guard let device else { return [] }
            result = .device(device.deviceID)
            return [device.fact(in: &decider, key, context)]
        }
        guard case .append(let facts, _) = decision else { return decision }
        return .append(facts, result)
    }
}
