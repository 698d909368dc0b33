import Encryption
import GatewayCore
import Homeserver
import Identity
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Reading

/// The room where the server speaks to one person
/// (<https://spec.matrix.org/v1.19/client-server-api/#server-notices>). Its ID follows from the person's, so that it is
/// found without a search, and made once, whichever nodes have something to say.
///
/// The specification would have people invited. But a warning that stands behind an invitation is not read, and looks like
/// what it warns of: they are in from the beginning. They may leave; the next notice brings them back.
extension Gateway {
    /// Has the person's room say it. May be repeated.
    func deliver(_ letter: NoticeLetter, count: Int) async throws {
        let view = try await reading.latest([letter.userID])
        guard let person = try view.account(letter.userID), !person.isDeactivated,
            // Who has yet to log in for the first time is told by the page that they see.
            try letter.notice.waitsForDevices || !person.deviceIDs().isEmpty
        else { return }
        let language = try view.language(of: letter.userID) ?? letter.language
        let words = NoticeWords.of(language)
        let text = NoticeText(words: words, account: settings.oauth.map { $0.issuer + "account" })
            .body(of: letter, count: count)
        let speaker = try await speaker(named: words.speaker)
        for number in 0..<noticeRoomsMax {
            let roomID = noticeRoomID(of: letter.userID, number)
            do throws(MatrixError) {
                try await open(roomID, for: person, by: speaker, words)
                return try await say(text, as: letter.id, in: roomID, by: speaker, to: person)
            } catch {
                // An operator destroyed what was said there: nobody can write there any more.
                guard error.code == .forbidden, number + 1 < noticeRoomsMax else { throw error }
            }
        }
    }

    /// The keys of what the server told somebody.
    func noticeKeys(of userID: UserID) async throws -> [UInt64] {
        let rooms = (0..<noticeRoomsMax).map { noticeRoomID(of: userID, $0) }
        let view = try await reading.latest(rooms)
        return try rooms.compactMap { try view.room($0)?.keyID }
    }

    /// The account that speaks for the server, made when there is first something to say.
    private func speaker(named name: String) async throws -> Member {
        let server = ServerName(trusted: settings.serverName)
        let userID = UserID.speaker(of: server)
        var account = try await account(userID)
        if account == nil {
            // No hash: no password is right.
            let new = CreateAccount(
                userID: userID,
                passwordHash: "",
                isAdministrator: false,
                device: nil
            )
            do throws(MatrixError) {
                _ = try await perform(.createAccount(new), in: node.map.partition(of: userID))
            } catch {
                // Another node was faster.
                guard error.code == .userInUse else { throw error }
            }
            account = try await self.account(userID)
        }
        guard let account else {
            throw MatrixError.unavailable("The server notices account is not available")
        }
        return Member(userID: userID, keyID: account.keyID, displayName: name, avatarURL: nil)
    }

    // MARK: The room

    /// Known to nobody else: whoever could guess it would learn whether the person was warned.
    private func noticeRoomID(of userID: UserID, _ number: Int) -> RoomID {
        let key = node.tokenKey.expanded(for: .serverNoticeRoomID)
        let mac = Cipher.hmacSHA256(key: key, Array("\(number) \(userID)".utf8))
        let localpart = Base64.encode(mac.prefix(18), urlSafe: true)
        return RoomID(trusted: "!\(localpart):\(settings.serverName)")
    }

    /// Makes the room if it is not there, and brings the person in if they are not.
    private func open(
        _ roomID: RoomID,
        for person: AccountView,
        by speaker: Member,
        _ words: NoticeWords
    ) async throws(MatrixError) {
        let room = try await noticeRoom(roomID)
        if room == nil {
            let new = CreateRoom(
                creator: speaker,
                version: noticeRoomVersion,
                roomID: roomID,
                events: try noticeRoomEvents(by: speaker, words),
                isPublic: false,
                alias: nil,
                isDirect: false
            )
            do throws(MatrixError) {
                _ = try await perform(.createRoom(new), in: node.map.partition(of: roomID))
            } catch {
                guard error.code == .roomInUse else { throw error }
            }
        }
        // First, so that clients know from the beginning what kind of room it is.
        try await tag(roomID, of: person)
        guard try room?.membership(of: person.userID) != .join else { return }
        var content = MemberContents(.join, of: try person.member())
        content.authoriser = speaker.userID
        let draft = EventIntent(
            type: "m.room.member",
            stateKey: ByteString(person.userID),
            content: content.bytes
        )
        let join = SendEvent(
            roomID: roomID,
            sender: person.userID,
            senderKeyID: person.keyID,
            draft: draft,
            answersRoom: true
        )
        _ = try await perform(.sendEvent(join), in: node.map.partition(of: roomID))
    }

    private func noticeRoom(_ roomID: RoomID) async throws(MatrixError) -> RoomView? {
        do {
            return try await reading.latest([roomID]).room(roomID)
        } catch {
            throw explanation(of: error, "notice")
        }
    }

    /// Never encrypted, whatever new rooms are by the settings. Only the server writes there, and only it lets people in:
    /// by a rule that asks for its word, without an invitation that would be one more thing to look at.
    private func noticeRoomEvents(
        by speaker: Member,
        _ words: NoticeWords
    ) throws(MatrixError) -> [EventIntent] {
        let wish: JSONValue = [
            "preset": "private_chat",
            "name": .string(words.roomName.filled(with: settings.serverName)),
            "topic": .string(words.topic),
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
            body = try JSONDocument(parsing: wish.serialized()).root
        } catch {
            throw MatrixError(error)
        }
        let request = try NewRoomRequest(
            body,
            defaultVersion: noticeRoomVersion,
            server: settings.serverName,
            limits: settings.limits
        )
        return try RoomDraft(request, creator: speaker, invitees: []).events()
    }

    /// The tag says that the room is the server's. People may have tags of their own on it.
    private func tag(_ roomID: RoomID, of person: AccountView) async throws(MatrixError) {
        let name = "m.server_notice"
        let stored = try person.storedAccountData("m.tag", in: roomID)
        let content = stored.value.flatMap { try? JSONValue(parsing: $0) }
        var tags = content?["tags"]?.members ?? []
        guard !tags.contains(where: { $0.key == name }) else { return }
        tags.append(.init(name, [:]))
        let data = SetAccountData(
            userID: person.userID,
            roomID: roomID,
            type: "m.tag",
            content: (["tags": .object(tags)] as JSONValue).serialized(),
            replacing: stored.index
        )
        _ = try await perform(.setAccountData(data), in: node.map.partition(of: person.userID))
    }

    private func say(
        _ text: String,
        as id: CommandID,
        in roomID: RoomID,
        by speaker: Member,
        to person: AccountView
    ) async throws(MatrixError) {
        // Plain text: what is of type `m.notice` notifies nobody, and few clients know `m.server_notice`. Who is
        // mentioned hears of it also where they want to hear of little.
        let content: JSONValue = [
            "body": .string(text),
            "m.mentions": ["user_ids": [.string(person.userID.raw)]],
            "msgtype": "m.text",
        ]
        let message = SendEvent(
            roomID: roomID,
            sender: speaker.userID,
            senderKeyID: speaker.keyID,
            draft: EventIntent(type: "m.room.message", content: try content.canonicalContent())
        )
        let command = Command(
            id: id,
            answerLifetime: Command.clientLifetime,
            action: .sendEvent(message)
        )
        _ = try await perform(command, in: node.map.partition(of: roomID))
    }
}

/// One, and the next where an operator has shredded those before.
private let noticeRoomsMax = 8

/// Later ones name rooms by what is in them.
private let noticeRoomVersion = RoomVersion.v11

extension ReadView {
    /// What the person's apps speak: those that are to be woken say so, the latest last.
    fileprivate func language(of userID: UserID) throws(MatrixError) -> PageLanguage? {
        try pushers(of: userID).reversed().lazy
            .compactMap { try? JSONValue(parsing: $0.content)["lang"]?.string }
            .compactMap { PageLanguage(tag: $0) }.first
    }
}
