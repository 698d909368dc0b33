import Accounts
import GatewayCore
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Queries
import RoomEvents

/// Creates the private room that one user shares with the assistant.
///
/// A direct chat that a client creates is usually encrypted, and its user can invite others. The
/// server therefore creates a room in which only the bot can invite users or change the state.
extension AssistantBot {
    /// Invites the sender of a direct chat invitation to their private room, and leaves the chat.
    func moveToPrivateRoom(after invitation: DeliveredEvent) async throws {
        guard let bot = try await gateway.account(userID)?.member() else { return }
        if let user = try await servedAccount(invitation.sender) {
            var text = "I cannot create another private room for you. Mention me in a room instead."
            if let roomID = try await privateRoom(of: user.userID, with: bot) {
                do {
                    try await invite(user, to: roomID, by: bot)
                    text = "I have invited you to a private room. Ask your questions there."
                } catch let error as MatrixError where error.code == .inviteBlocked {
                    text =
                        "You block all invitations. Allow them, and then start a new chat with me."
                }
            }
            do {
                let id = commandID("private room", invitation.eventID)
                try await announce(text, in: invitation.roomID, id: id)
            } catch let error as MatrixError where error.status < 500 {
                // The bot leaves even if it may not send messages in this chat.
            }
        }
        try await send(MemberContents(.leave), of: bot, to: invitation.roomID, by: bot)
    }

    /// Returns the user's private room, which is created if necessary. Returns nil if all of the
    /// user's room IDs belong to other assistants or to erased rooms.
    private func privateRoom(of user: UserID, with bot: Member) async throws -> RoomID? {
        for roomID in ServerNotices(gateway).assistantRoomIDs(of: user) {
            if try await room(roomID) == nil {
                let creation = Command.Action.createRoom(try creation(of: roomID, by: bot))
                do throws(MatrixError) {
                    _ = try await gateway.perform(
                        creation,
                        in: gateway.node.map.partition(of: roomID)
                    )
                } catch {
                    guard error.code == .roomInUse else { throw error }
                }
            }
            if try await room(roomID)?.membership(of: userID) == .join { return roomID }
        }
        return nil
    }

    private func invite(_ account: AccountView, to roomID: RoomID, by bot: Member) async throws {
        guard try await room(roomID)?.membership(of: account.userID) == .leave else { return }
        let user = try account.invitee()
        var content = MemberContents(.invite, of: user)
        content.isDirect = true
        try await send(content, of: user, to: roomID, by: bot)
    }

    private func send(
        _ content: MemberContents,
        of member: Member,
        to roomID: RoomID,
        by bot: Member
    ) async throws {
        let event = SendEvent(
            roomID: roomID,
            sender: bot.userID,
            senderKeyID: bot.keyID,
            draft: EventIntent(
                type: "m.room.member",
                stateKey: ByteString(member.userID),
                content: content.bytes,
                subject: member == bot ? nil : member
            ),
            isDirect: content.isDirect
        )
        _ = try await gateway.perform(.sendEvent(event), in: gateway.node.map.partition(of: roomID))
    }

    private func room(_ roomID: RoomID) async throws -> RoomView? {
        try await gateway.reading.latest([roomID]).room(roomID)
    }

    /// Returns the command that creates the room, regardless of the encryption policy for new rooms.
    private func creation(of roomID: RoomID, by bot: Member) throws -> CreateRoom {
        let topic =
            "This room is not end-to-end encrypted. Your messages here, and messages that the "
            + "assistant looks up in your other rooms, are sent to a language model."
        let parameters: JSONValue = [
            "preset": "private_chat",
            "topic": .string(topic),
            "creation_content": ["m.federate": false],
            "power_level_content_override": [
                "events": [:], "events_default": 0, "state_default": 100,
                "invite": 100, "kick": 100, "ban": 100, "redact": 0,
            ],
        ]
        // Later room versions derive the room ID from the create event.
        let request = try NewRoomRequest(
            JSONDocument(parsing: parameters.serialized()).root,
            defaultVersion: .v11,
            server: gateway.settings.serverName,
            limits: gateway.settings.limits
        )
        return CreateRoom(
            creator: bot,
            version: request.version,
            roomID: roomID,
            events: try RoomDraft(request, creator: bot, invitees: []).events(),
            isPublic: false,
            alias: nil,
            isDirect: false
        )
    }
}
