package import MatrixModel
package import Primitives

/// A command that issues a single-use token with which another device can log in (`m.login.token`).
package struct IssueLoginToken: UserCommand {
    package var userID: UserID
    package var tokenMAC: [UInt8]
    package var expiresAt: WallTime
    package init(userID: UserID, tokenMAC: [UInt8], expiresAt: WallTime) {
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
        expiresAt = try reader.wallTime()
    }

    package var scopes: [ByteString] { SpendLoginToken.scopes + [ByteString(userID)] }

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
