import MatrixModel
package import Primitives

/// A command that logs a device in with a login token, and consumes the token. Its result is the ID
/// of the token's user.
package struct SpendLoginToken: CommandPayload {
    static let scopes: [ByteString] = ["login tokens"]

    package var tokenMAC: [UInt8]
    /// The device to log in, which must belong to the token's user. Nil only spends the token.
    package var device: AddDevice?
    package init(tokenMAC: [UInt8], device: AddDevice?) {
        self.tokenMAC = tokenMAC
        self.device = device
    }

    package static var kind: UInt8 { 25 }
    package static var version: UInt8 { 2 }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(tokenMAC)
        writer.bool(device != nil)
        device?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        tokenMAC = Array(try reader.blob())
        device = try reader.bool() ? try AddDevice(from: &reader) : nil
    }

    package var scopes: [ByteString] { Self.scopes + (device?.scopes ?? []) }

    package var account: ByteString? { device.map { ByteString($0.userID) } }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let token = try decider.rows.loginToken(tokenMAC),
            token.expiresAt > context.now,
            try decider.passwordVersion(of: token.userID) == token.passwordVersion,
            device == nil || device?.userID == token.userID
        else {
            return .rejected(
                .forbidden("Invalid login token. The token has expired or has already been used.")
            )
        }
        let spent = Fact.loginTokenSpent(
            LoginTokenSpent(userID: token.userID, tokenMAC: tokenMAC)
        )
        guard let device else { return .append([spent], .text(token.userID.raw)) }
        let decision = try device.decide(in: &decider, context)
        guard case .append(let added, _) = decision else { return decision }
        return .append([spent] + added, .text(token.userID.raw))
    }
}
