package import MatrixModel
package import Primitives

/// Notes that a client uses the tokens that a renewal gave it. Until then the refresh token that it got them for holds
/// however old it is: the answer may have been lost.
package struct TakeUpRenewal: CommandPayload {
    package var userID: UserID
    package var tokenMAC: [UInt8]
    package var renewal: UInt64
    package init(userID: UserID, tokenMAC: [UInt8], renewal: UInt64) {
        self.userID = userID
        self.tokenMAC = tokenMAC
        self.renewal = renewal
    }

    package static var kind: UInt8 { 47 }

    /// Harmless to repeat, and nobody could even read where it was refused.
    package static var isRemembered: Bool { false }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(tokenMAC)
        writer.varint(renewal)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        tokenMAC = Array(try reader.blob())
        renewal = try reader.varint()
    }

    /// Clients send several requests at once with a new token: one of them is recorded.
    package var scopes: [ByteString] { ["renewals of \(userID)"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let token = try decider.rows.token(tokenMAC), token.userID == userID else {
            return .rejected(.unknownToken())
        }
        guard Renewal.isLater(renewal, than: token.renewal) else {
            return .repeated(.done, after: .zero)
        }
        let fact = TokensRenewed(
            tokenMAC: tokenMAC,
            renewal: renewal,
            takenUpAt: context.now
        )
        return .append([.tokensRenewed(fact)], .done)
    }
}
