package import MatrixModel
package import Primitives

/// A command that records that a client has started to use the tokens from a refresh.
///
/// Until then, the refresh token that the client exchanged stays valid regardless of its age,
/// because the response may have been lost.
package struct ConfirmRefresh: UserCommand {
    package var userID: UserID
    package var tokenMAC: [UInt8]
    package var generation: UInt64
    package init(userID: UserID, tokenMAC: [UInt8], generation: UInt64) {
        self.userID = userID
        self.tokenMAC = tokenMAC
        self.generation = generation
    }

    package static var kind: UInt8 { 47 }

    /// The result is not stored, because the command is idempotent and a rejection here would block
    /// even read requests.
    package static var storesResult: Bool { false }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(tokenMAC)
        writer.varint(generation)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        tokenMAC = Array(try reader.blob())
        generation = try reader.varint()
    }

    /// Clients send several concurrent requests with a new token, and only one of them should be
    /// recorded.
    package var scopes: [ByteString] { ["renewals of \(userID)"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let token = try decider.rows.token(tokenMAC), token.userID == userID else {
            return .rejected(.unknownToken())
        }
        guard RefreshGeneration.isLater(generation, than: token.refreshGeneration) else {
            return .repeated(.done, after: .zero)
        }
        let fact = TokensRefreshed(
            tokenMAC: tokenMAC,
            generation: generation,
            confirmedAt: context.now
        )
        return .append([.tokensRefreshed(fact)], .done)
    }
}
