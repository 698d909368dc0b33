package import MatrixModel
package import Primitives

/// A command that creates a passwordless account for an external identity.
///
/// The account and the link are created atomically, because the account would otherwise be
/// inaccessible.
package struct CreateExternalAccount: UserCommand {
    package var userID: UserID
    package var identity: ExternalIdentity
    package var displayName: String?
    package init(userID: UserID, for identity: ExternalIdentity, displayName: String?) {
        self.userID = userID
        self.identity = identity
        self.displayName = displayName
    }

    package static var kind: UInt8 { 59 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        identity.encode(into: &writer)
        writer.optional(displayName)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        identity = try ExternalIdentity(from: &reader)
        displayName = try reader.optionalString()
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.createAccount(userID, kind: .staff, displayName: displayName, context) {
            decider,
            key in
            var factors = Factors()
            factors.identities = [identity]
            return [decider.store(factors, of: userID, key)]
        }
    }
}

/// A command that ends all of a user's browser sessions. The user's devices stay logged in.
package struct EndBrowserSessions: UserCommand {
    package var userID: UserID
    package init(of userID: UserID) { self.userID = userID }

    package static var kind: UInt8 { 55 }
    package func encode(into writer: inout ByteWriter) { writer.string(userID) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
    }

    package var scopes: [ByteString] { [ByteString(userID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append(try decider.invalidateConfirmations(of: userID), .done)
    }
}
