package import Homeserver
package import MatrixModel
package import MatrixRules
import Primitives

extension SendEvent {
    /// Creates the command with which a bot joins or leaves a room.
    ///
    /// - Parameter required: The memberships that the bot may currently have; empty for all.
    package init(
        ownMembership membership: Membership,
        of bot: Member,
        in roomID: RoomID,
        from required: [Membership]
    ) {
        self.init(
            roomID: roomID,
            sender: bot.userID,
            senderKeyID: bot.keyID,
            draft: EventIntent(
                type: "m.room.member",
                stateKey: ByteString(bot.userID),
                content: MemberContents(membership, of: bot).bytes
            ),
            returnsRoomID: true,
            requiredMemberships: required
        )
    }
}
