import Commands
import GatewayCore
import Homeserver
import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Queries
import RoomEvents

/// Delivery to the alerts room, a server notice room that the configured recipients share.
extension ServerNotices {
    /// Sends a message to the alerts room. The operation is idempotent.
    ///
    /// The function first creates the room if necessary, joins the recipients and removes all other
    /// members.
    ///
    /// - Parameter names: The localparts of the recipients. Names without an active account are
    ///   ignored.
    /// - Throws: `MatrixError.notFound` if no recipient has an active account.
    package func sendAlert(_ text: String, as id: CommandID, to names: [String]) async throws {
        var recipients: [AccountView] = []
        for name in names {
            guard let userID = UserID("@\(name):\(settings.serverName)"),
                let account = try await commands.account(userID, .confirmedIfReachable),
                !account.isDeactivated
            else { continue }
            recipients.append(account)
        }
        guard !recipients.isEmpty else {
            throw MatrixError.notFound("No user in `alerts.room_members` has an active account.")
        }
        let heading = NoticeRoomHeading(
            name: "Server alerts (\(settings.serverName))",
            topic: "Alerts about this server, for its owners or the users in alerts.room_members."
        )
        let sender = try await noticesUser(named: "Server notices")
        let userIDs = recipients.map(\.userID)
        try await inNoticeRoom(of: sender.userID) { roomID in
            for recipient in recipients where commands.reading.isReachable(recipient.userID) {
                try await ensureJoined(roomID, for: recipient, by: sender, heading)
            }
            for member in try await noticeRoom(roomID)?.currentMembers() ?? []
            where member != sender.userID && !userIDs.contains(member) {
                let removal = SendEvent(
                    roomID: roomID,
                    sender: sender.userID,
                    senderKeyID: sender.keyID,
                    draft: EventIntent(
                        type: "m.room.member",
                        stateKey: ByteString(member),
                        content: MemberContents(.leave).bytes
                    )
                )
                _ = try await commands.perform(
                    .sendEvent(removal),
                    in: commands.node.map.partition(of: roomID)
                )
            }
            try await sendMessage(text, as: id, in: roomID, by: sender, mentioning: userIDs)
        }
    }
}
