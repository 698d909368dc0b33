package import Primitives

/// Makes a token that logs another device in once (`m.login.token`).
package struct IssueLoginToken: CommandPayload {
    package var userID: String
    package var tokenMAC: [UInt8]
    /// Milliseconds since 1970.
    package var expiresAt: UInt64
    package init(userID: String, tokenMAC: [UInt8], expiresAt: UInt64) {
        self.userID = userID
        self.tokenMAC = tokenMAC
        self.expiresAt = expiresAt
    }

    package static var kind: UInt8 { 24 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(tokenMAC)
        writer.varint(expiresAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        tokenMAC = Array(try reader.blob())
        expiresAt = try reader.varint()
    }

    package var scopes: [String] { SpendLoginToken.scopes + [userID] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let fact = LoginTokenIssued(
            userID: userID,
            tokenMAC: tokenMAC,
            expiresAt: expiresAt,
            passwordVersion: try decider.passwordVersion(of: userID)
        )
        return .append([.loginTokenIssued(fact)], .done)
    }
}
