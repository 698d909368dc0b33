import Commands
import Credentials
import Encryption
package import GatewayCore
import Homeserver
import Localization
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Queries
import RoomEvents

/// A service that delivers to a user's server notice room
/// (<https://spec.matrix.org/v1.19/client-server-api/#server-notices>).
///
/// The room ID is derived from the user ID, so the room is found without a search and is created
/// only once, even if several nodes send notices.
///
/// The specification invites the user, but a warning behind an invitation goes unread and looks
/// like phishing. The server therefore joins the user directly. A user may leave, and the next
/// notice joins the user again.
package struct ServerNotices: Sendable {
    let commands: CommandClient
    let settings: GatewaySettings
    private let permanentKey: SecretKey
    private let accountURL: @Sendable () -> String?

    package init(_ gateway: Gateway) {
        commands = gateway.commands
        settings = gateway.settings
        permanentKey = gateway.node.permanentKey
        accountURL = { [weak gateway] in gateway?.pageURL("account") }
    }

    /// Sends a notice to the user's server notice room. The operation is idempotent.
    func deliver(_ pending: PendingNotice, count: Int) async throws {
        let view = try await commands.reading.latest([pending.userID])
        guard let recipient = try view.account(pending.userID), !recipient.isDeactivated,
            !recipient.isBridged,
            // A user who has not logged in yet sees the change on the web page instead.
            try pending.notice.waitsForDevices || !recipient.deviceIDs().isEmpty
        else { return }
        let language = try view.language(of: pending.userID) ?? pending.language
        let text = NoticeText(
            language: language,
            accountURL: accountURL()
        )
        .body(of: pending, count: count)
        let noticesUser = try await noticesUser(named: language.t("Server notices"))
        let heading = NoticeRoomHeading(
            name: language.t("Server notices (\(settings.serverName))"),
            topic: language.t(
                "Security alerts for your account. Other users cannot join this room."
            )
        )
        try await inNoticeRoom(of: pending.userID) { roomID in
            try await ensureJoined(roomID, for: recipient, by: noticesUser, heading)
            try await sendMessage(
                text,
                as: pending.id,
                in: roomID,
                by: noticesUser,
                mentioning: [recipient.userID]
            )
        }
    }

    /// Runs `body` with the first of a user's server notice rooms that accepts events.
    func inNoticeRoom(of userID: UserID, _ body: (RoomID) async throws -> Void) async throws {
        for number in 0..<noticeRoomsMax {
            do {
                return try await body(noticeRoomID(of: userID, number))
            } catch let error as MatrixError {
                // An administrator erased this room, so it accepts no more events. Try the next
                // room.
                guard error.code == .forbidden, number + 1 < noticeRoomsMax else { throw error }
            }
        }
    }

    /// Returns the IDs that a user's server notice rooms can have.
    package func noticeRoomIDs(of userID: UserID) -> [RoomID] {
        (0..<noticeRoomsMax).map { noticeRoomID(of: userID, $0) }
    }

    /// Returns the IDs that a user's private rooms with assistants can have. They are derived like
    /// those of the server notice rooms, so an erasure finds them after an assistant is removed.
    package func assistantRoomIDs(of userID: UserID) -> [RoomID] {
        (0..<assistantRoomsMax).map { noticeRoomID(of: userID, noticeRoomsMax + $0) }
    }

    /// Returns the key IDs of a user's server notice rooms and private rooms with assistants.
    func noticeKeys(of userID: UserID) async throws -> [UInt64] {
        let rooms = noticeRoomIDs(of: userID) + assistantRoomIDs(of: userID)
        let view = try await commands.reading.latest(rooms)
        return try rooms.compactMap { try view.room($0)?.keyID }
    }

    /// Returns the server notices user, and creates its account on first use.
    func noticesUser(named name: String) async throws -> Member {
        let server = ServerName(trusted: settings.serverName)
        let userID = UserID.serverNoticesUser(of: server)
        var account = try await commands.account(userID)
        if account == nil {
            // An empty hash matches no password.
            let new = CreateAccount(
                userID: userID,
                passwordHash: "",
                isAdministrator: false,
                device: nil
            )
            do throws(MatrixError) {
                _ = try await commands.perform(
                    .createAccount(new),
                    in: commands.node.partition(of: userID)
                )
            } catch {
                // Another node created the account first.
                guard error.code == .userInUse else { throw error }
            }
            account = try await commands.account(userID)
        }
        guard let account else {
            throw MatrixError.unavailable("The server notices account is not available")
        }
        return Member(userID: userID, keyID: account.keyID, displayName: name, avatarURL: nil)
    }

    // MARK: The room

    /// Derives a room ID with a secret key. If the ID could be guessed, other users could find out
    /// whether this user has received a warning.
    ///
    /// The result is the first candidate in a shared partition, so that notices do not depend on
    /// any region but the home region.
    private func noticeRoomID(of userID: UserID, _ number: Int) -> RoomID {
        let key = permanentKey.expanded(for: .serverNoticeRoomID)
        var attempt = 0
        while true {
            let mac = Cipher.hmacSHA256(key: key, Array("\(number) \(attempt) \(userID)".utf8))
            let localpart = Base64.encode(mac.prefix(18), urlSafe: true)
            let roomID = RoomID(trusted: "!\(localpart):\(settings.serverName)")
            if commands.node.map.isShared(commands.node.map.partition(of: roomID)) { return roomID }
            attempt += 1
        }
    }

    /// Creates the room if it does not exist, and joins the user if necessary.
    func ensureJoined(
        _ roomID: RoomID,
        for recipient: AccountView,
        by noticesUser: Member,
        _ heading: NoticeRoomHeading
    ) async throws(MatrixError) {
        let room = try await noticeRoom(roomID)
        if room == nil {
            let new = CreateRoom(
                creator: noticesUser,
                version: noticeRoomVersion,
                roomID: roomID,
                events: try noticeRoomEvents(by: noticesUser, heading),
                isPublic: false,
                alias: nil,
                isDirect: false
            )
            do throws(MatrixError) {
                _ = try await commands.perform(
                    .createRoom(new),
                    in: commands.node.map.partition(of: roomID)
                )
            } catch {
                guard error.code == .roomInUse else { throw error }
            }
        }
        // Tag the room before the join, so that clients know its kind from the start.
        try await tag(roomID, of: recipient)
        guard try room?.membership(of: recipient.userID) != .join else { return }
        var content = MemberContents(.join, of: try recipient.member())
        content.authoriser = noticesUser.userID
        let draft = EventIntent(
            type: "m.room.member",
            stateKey: ByteString(recipient.userID),
            content: content.bytes
        )
        let join = SendEvent(
            roomID: roomID,
            sender: recipient.userID,
            senderKeyID: recipient.keyID,
            draft: draft,
            returnsRoomID: true
        )
        _ = try await commands.perform(
            .sendEvent(join),
            in: commands.node.map.partition(of: roomID)
        )
    }

    func noticeRoom(_ roomID: RoomID) async throws(MatrixError) -> RoomView? {
        do {
            return try await commands.reading.latest([roomID]).room(roomID)
        } catch {
            throw commands.matrixError(of: error, "notice")
        }
    }

    /// Returns the initial events of a server notice room. The room is never encrypted, regardless
    /// of the policy for new rooms. Only the server can send events. The restricted join rule lets
    /// the server authorise the join without an invitation that the user would have to handle.
    private func noticeRoomEvents(
        by noticesUser: Member,
        _ heading: NoticeRoomHeading
    ) throws(MatrixError) -> [EventIntent] {
        let parameters: JSONValue = [
            "preset": "private_chat",
            "name": .string(heading.name),
            "topic": .string(heading.topic),
            "creation_content": ["m.federate": false],
            "initial_state": [
                [
                    "type": "m.room.join_rules",
                    "content": ["join_rule": "restricted", "allow": []],
                ]
            ],
            "power_level_content_override": [
                "events": [:], "events_default": 100, "state_default": 100,
                "invite": 100, "kick": 100, "ban": 100, "redact": 100,
            ],
        ]
        let body: JSONView
        do throws(JSONError) {
            body = try JSONDocument(parsing: parameters.serialized()).root
        } catch {
            throw MatrixError(error)
        }
        let request = try NewRoomRequest(
            body,
            defaultVersion: noticeRoomVersion,
            server: settings.serverName,
            limits: settings.limits
        )
        return try RoomDraft(request, creator: noticesUser, invitees: []).events()
    }

    /// Adds the `m.server_notice` tag to the room, and keeps any tags that the user has set.
    private func tag(_ roomID: RoomID, of recipient: AccountView) async throws(MatrixError) {
        let name = "m.server_notice"
        let stored = try recipient.storedAccountData("m.tag", in: roomID)
        let content = stored.value.flatMap { try? JSONValue(parsing: $0) }
        var tags = content?["tags"]?.members ?? []
        guard !tags.contains(where: { $0.key == name }) else { return }
        tags.append(.init(name, [:]))
        let data = SetAccountData(
            userID: recipient.userID,
            roomID: roomID,
            type: "m.tag",
            content: (["tags": .object(tags)] as JSONValue).serialized(),
            replacing: stored.index
        )
        _ = try await commands.perform(
            .setAccountData(data),
            in: commands.node.partition(of: recipient.userID)
        )
    }

    func sendMessage(
        _ text: String,
        as id: CommandID,
        in roomID: RoomID,
        by noticesUser: Member,
        mentioning recipients: [UserID]
    ) async throws(MatrixError) {
        // The message is `m.text`, because `m.notice` triggers no notification and few clients
        // support `m.server_notice`. The mention notifies users who have muted most other messages.
        let content: JSONValue = [
            "body": .string(text),
            "m.mentions": ["user_ids": .array(recipients.map { .string($0.raw) })],
            "msgtype": "m.text",
        ]
        let message = SendEvent(
            roomID: roomID,
            sender: noticesUser.userID,
            senderKeyID: noticesUser.keyID,
            draft: EventIntent(type: "m.room.message", content: try content.canonicalContent())
        )
        let command = Command(
            id: id,
            resultLifetime: Command.clientLifetime,
            action: .sendEvent(message)
        )
        _ = try await commands.perform(command, in: commands.node.map.partition(of: roomID))
    }
}

/// The maximum number of server notice rooms per user. A further room is used only after an
/// administrator has erased the earlier ones.
private let noticeRoomsMax = 8

/// The maximum number of private rooms per user, including those of removed assistants. It must
/// never decrease, or an erasure would miss rooms.
private let assistantRoomsMax = 32

/// Later room versions derive the room ID from the create event, so the server could not choose it.
private let noticeRoomVersion = RoomVersion.v11

extension ReadView {
    /// Returns the language of the user's most recent pusher that specifies a supported language.
    func language(of userID: UserID) throws(MatrixError) -> PageLanguage? {
        try pushers(of: userID).reversed().lazy
            .compactMap { try? JSONValue(parsing: $0.content)["lang"]?.string }
            .compactMap { PageLanguage(tag: $0) }.first
    }
}

/// The name and the topic of a new server notice room.
struct NoticeRoomHeading: Sendable {
    let name: String
    let topic: String
}
