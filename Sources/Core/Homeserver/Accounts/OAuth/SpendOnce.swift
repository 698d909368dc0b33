package import MatrixModel
package import Primitives

/// A command that invalidates a credential that the server does not store, such as a consent form
/// or a browser session. The command succeeds once for each name.
///
/// The credential must be bound to the account's `passwordVersion`, because a new version clears
/// the list of spent names.
package struct SpendOnce: UserCommand {
    package var userID: UserID
    /// The name of the credential, and the time at which the credential expires anyway.
    package var name: ExpiringName
    package init(_ name: ExpiringName, of userID: UserID) {
        self.userID = userID
        self.name = name
    }

    package static var kind: UInt8 { 169 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        name.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        name = try ExpiringName(from: &reader)
    }

    package var scopes: [ByteString] { MembershipRow.scopes(ofDevicesOf: userID) }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let spent = try decider.rows.spentCodes(of: userID).unexpired(at: context.now)
        guard name.expiresAt > context.now, !spent.contains(name.name),
            try decider.rows.account(userID)?.isDeactivated == false
        else {
            return .rejected(.forbidden("This credential has expired or has already been used"))
        }
        guard spent.count < SpendCode.perUserMax else {
            return .rejected(.limitExceeded(retryAfterMilliseconds: 60_000))
        }
        return .append([.codesSpent(CodesSpent(userID: userID, codes: spent + [name]))], .done)
    }
}
