package import MatrixModel
package import Primitives

/// A command that creates the bot account of an integration.
///
/// The account is locked in the same log entry, for a reason that no command removes. No user can
/// therefore log in as the bot and read the rooms to which the bot was invited.
package struct CreateBotAccount: UserCommand {
    package var userID: UserID
    package var displayName: String?

    package init(userID: UserID, displayName: String?) {
        self.userID = userID
        self.displayName = displayName
    }

    package static var kind: UInt8 { 162 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.optional(displayName)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        displayName = try reader.optionalString()
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.createAccount(userID, displayName: displayName, context) { _, _ in
            [.accountLocked(AccountLocked(userID: userID, locks: .integration))]
        }
    }
}
