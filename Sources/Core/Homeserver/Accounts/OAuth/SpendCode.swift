import MatrixModel
package import Primitives

/// A command that logs a device in with an OAuth authorization code, and consumes the code.
///
/// A node of this server encrypted the code, and the gateway has checked that the client is the one
/// that requested it.
package struct SpendCode: CommandPayload {
    /// The maximum number of unexpired names that this command and `SpendOnce` store for one user.
    package static let perUserMax = 100

    package var code: ExpiringName
    /// The password version for which the code was issued.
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

    package var account: ByteString? { ByteString(device.userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let now = context.now
        let spent = try decider.rows.spentCodes(of: device.userID).unexpired(at: now)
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
        guard case .append(let added, let result) = decision else { return decision }
        let all = CodesSpent(userID: device.userID, codes: spent + [code])
        return .append([.codesSpent(all)] + added, result)
    }
}
