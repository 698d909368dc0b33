package import MatrixModel
package import Primitives

/// Makes an account that has no password: somebody whom another system knows opens it. Both at once, or nobody could.
package struct CreateForeignAccount: CommandPayload {
    package var userID: UserID
    package var identity: ForeignIdentity
    package var displayName: String?
    package init(userID: UserID, for identity: ForeignIdentity, displayName: String?) {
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
        identity = try ForeignIdentity(from: &reader)
        displayName = try reader.optionalString()
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.beginAccount(userID, displayName: displayName, context) { decider, key in
            var factors = Factors()
            factors.identities = [identity]
            return [decider.store(factors, of: userID, key)]
        }
    }
}

/// Voids what somebody showed on the login page until now, in every browser. Their devices stay.
package struct EndPageSessions: CommandPayload {
    package var userID: UserID
    package init(of userID: UserID) { self.userID = userID }

    package static var kind: UInt8 { 55 }
    package func encode(into writer: inout ByteWriter) { writer.string(userID) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
    }

    package var scopes: [ByteString] { [ByteString(userID)] }
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append(try decider.confirmationsEnded(of: userID), .done)
    }
}
