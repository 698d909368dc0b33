import MatrixModel
package import Primitives

/// Logs a device in by an authorization code, which is used up by that. The code was sealed by one of these
/// servers, and the gateway has checked that the client is the one that asked for it.
package struct SpendCode: CommandPayload {
    /// Of one user, at one time. Each rests on a password that was typed a moment ago.
    package static let perUserMax = 100

    package var code: ExpiringName
    /// Of the password that the code was given for.
    package var passwordVersion: UInt64
    package var device: AddDevice
    package init(code: ExpiringName, passwordVersion: UInt64, device: AddDevice) {
        self.code = code
        self.passwordVersion = passwordVersion
        self.device = device
    }

    package static var kind: UInt8 { 48 }

    package func encode(into writer: inout ByteWriter) {
        code.encode(into: &writer)
        writer.varint(passwordVersion)
        device.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        code = try ExpiringName(from: &reader)
        passwordVersion = try reader.varint()
        device = try AddDevice(from: &reader)
    }

    package var scopes: [ByteString] { device.scopes }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let now = context.now
        let spent = try decider.rows.spentCodes(of: device.userID).alive(at: now)
        guard code.expiresAt > now, !spent.contains(code.name),
            try decider.passwordVersion(of: device.userID) == passwordVersion
        else {
            return .rejected(
                .forbidden(
                    "The authorization code has expired or has already been used. Log in again."
                )
            )
        }
        guard spent.count < Self.perUserMax else {
            return .rejected(.limitExceeded(retryAfterMilliseconds: 60_000))
        }
        let decision = try device.decide(in: &decider, context)
        guard case .append(let added, let answer) = decision else { return decision }
        let all = CodesSpent(userID: device.userID, codes: spent + [code])
        return .append([.codesSpent(all)] + added, answer)
    }
}
