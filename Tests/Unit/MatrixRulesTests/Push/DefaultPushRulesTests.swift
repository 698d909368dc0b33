import MatrixModel
import MatrixRules
import Testing

/// Tests the content, order and outcomes of the default push rules.
@Suite("Default push rules")
struct DefaultPushRulesTests {
    @Test("The default push rules match the specification and its order")
    func order() {
        let rules = PushRules(defaultsFor: alice)
        #expect(
            rules[.override].map(\.id) == [
                ".m.rule.master", ".org.matrix.msc4028.encrypted_event", ".m.rule.suppress_notices",
                ".m.rule.invite_for_me",
                ".m.rule.member_event", ".m.rule.is_user_mention", ".m.rule.contains_display_name",
                ".m.rule.is_room_mention", ".m.rule.roomnotif",
                ".m.rule.tombstone", ".m.rule.reaction", ".m.rule.room.server_acl",
                ".m.rule.suppress_edits", ".org.matrix.msc3930.rule.poll_response",
            ]
        )
        #expect(rules[.content].map(\.pattern) == ["alice"])
        #expect(rules[.room].isEmpty && rules[.sender].isEmpty)
        #expect(
            rules[.underride].map(\.id) == [
                ".m.rule.call", ".m.rule.encrypted_room_one_to_one", ".m.rule.room_one_to_one",
                ".m.rule.message", ".m.rule.encrypted", ".im.vector.jitsi",
                ".org.matrix.msc3930.rule.poll_start_one_to_one",
                ".org.matrix.msc3930.rule.poll_start",
                ".org.matrix.msc3930.rule.poll_end_one_to_one",
                ".org.matrix.msc3930.rule.poll_end",
            ]
        )
        for kind in PushRuleKind.allCases {
            for rule in rules[kind] {
                #expect(rule.isDefault)
                #expect(rule.isEnabled == (rule.id != ".m.rule.master"))
            }
        }
    }

    @Test("The default rules serialise to the expected m.push_rules content")
    func content() {
        let content = PushRules(defaultsFor: alice).content
        let override = content["global"]?["override"]?.elements ?? []
        #expect(
            text(override[0])
                == #"{"rule_id":".m.rule.master","default":true,"enabled":false,"#
                + #""conditions":[],"actions":[]}"#
        )
        #expect(
            text(override[5])
                == #"{"rule_id":".m.rule.is_user_mention","default":true,"enabled":true,"#
                + #""conditions":[{"kind":"event_property_contains","#
                + #""key":"content.m\\.mentions.user_ids","value":"@alice:example.org"}],"#
                + #""actions":["notify",{"set_tweak":"sound","value":"default"},"#
                + #"{"set_tweak":"highlight"}]}"#
        )
        let kinds = content["global"]?.members?.map(\.key)
        #expect(kinds == ["override", "content", "room", "sender", "underride"])
    }

    @Test(
        "Polls and Jitsi conferences notify, but votes and other widgets do not",
        arguments: [2, 5]
    )
    func unspecifiedTypes(members: Int) {
        let scene = PushScene(memberCount: members)
        for step in ["start", "end"] {
            let outcome = scene.outcome("org.matrix.msc3381.poll.\(step)", "{}")
            #expect(outcome.notifies && outcome.sound == (members == 2 ? "default" : nil))
        }
        #expect(!scene.outcome("org.matrix.msc3381.poll.response", "{}").pushes)
        let widget = "im.vector.modular.widgets"
        #expect(scene.outcome(widget, #"{"type":"jitsi"}"#, stateKey: "1").notifies)
        #expect(!scene.outcome(widget, #"{"type":"etherpad"}"#, stateKey: "1").notifies)
    }

    @Test(
        "With mentions only, an encrypted event is pushed but not counted",
        arguments: [true, false]
    )
    func encryptedEvents(forAllRooms: Bool) throws {
        var scene = PushScene()
        if forAllRooms {
            try scene.rules.setActions(.underride, ".m.rule.encrypted", json("[]"))
        } else {
            try scene.rules.put(.room, room.raw, json(#"{"actions":[]}"#))
        }
        let outcome = scene.outcome("m.room.encrypted", "{}")
        #expect(outcome.pushes && !outcome.notifies)
        var muted = scene
        try muted.rules.put(.override, "mute", json(#"{"actions":[]}"#))
        #expect(!muted.outcome("m.room.encrypted", "{}").pushes)
        try scene.rules.setEnabled(.override, ".org.matrix.msc4028.encrypted_event", false)
        #expect(!scene.outcome("m.room.encrypted", "{}").pushes)
    }

    @Test("The word filter accepts every phrase that matches, and few others")
    func wordFilter() {
        let text = "Hi @ann_b:x.org, Dr. MÜLLER и Борис! 请王伟看 🙂 (o'Neil-2)"
        let (filter, characters) = (WordFilter(text), Array(text.lowercased()))
        for start in characters.indices {
            for end in start..<characters.count {
                let phrase = String(characters[start...end])
                #expect(filter.mayContain(phrase) || !Glob(name: phrase).matchesWord(in: text))
                #expect(
                    NameIndex(text).contains(phrase) == Glob(name: phrase).matchesWord(in: text)
                )
            }
        }
        let long = WordFilter((0..<5_000).map { "word\($0)" }.joined(separator: " "))
        #expect((0..<1_000).filter { long.mayContain("user\($0)") }.count < 10)
        #expect(!filter.mayContain("Наталья"))
    }

    @Test(
        "A name matches as a word, but not inside a word with non-ASCII letters",
        arguments: [
            ("Ben", "«Ben»", "benötigt"), ("Ян", "ЯН, привет", "январь"),
            ("Оля", "это Оля", "контроля"), ("Rene", "Reneさん", "Rene\u{301}e"),
            ("王伟", "请王伟看", "王小伟"),
        ]
    )
    func nameBoundaries(name: String, hit: String, miss: String) {
        #expect(Glob(name: name).matchesWord(in: hit) && WordFilter(hit).mayContain(name))
        #expect(!Glob(name: name).matchesWord(in: miss))
        #expect(NameIndex(hit).contains(name) && !NameIndex(miss).contains(name))
    }

    @Test("A long body mentions every member that it names, and the search for one name is bounded")
    func manyNames() throws {
        let names = (0..<3_000).map { "Ann Lee\($0)" }
        let body = String(repeating: "x-y ", count: 3_000) + "x y, " + names.joined(separator: ", ")
        let event = PushEvent(
            type: "m.room.message",
            sender: UserID(trusted: "@sender:t"),
            roomID: RoomID(trusted: "!r:t"),
            content: try JSONDocument(parsing: Array(#"{"body":"\#(body)"}"#.utf8)).root
        )
        func isMentioned(_ name: String) -> Bool {
            let recipient = PushRecipient(UserID(trusted: "@reader:t"), displayName: name)
            let room = PushRoom(memberCount: 3_000, power: nil)
            return PushRuleSet.defaults.evaluate(event, in: room, for: recipient).highlights
        }
        #expect((names + ["ann", "x-y"]).allSatisfy(isMentioned))
        #expect(!isMentioned("Lee7 Ann"))
        // Only a search without a limit gets past the 3,000 near matches.
        #expect(!isMentioned("x y"))
    }

    struct Case: Sendable, CustomTestStringConvertible {
        var name: String
        var type = "m.room.message"
        var content = #"{"msgtype":"m.text","body":"hello"}"#
        var stateKey: String?
        var members = 5
        var levels = "{}"
        /// The ID of the rule that matches, without its prefix.
        var rule: String?
        var notifies = false
        var highlights = false
        var sound: String?
        var testDescription: String { name }
    }

    static let cases: [Case] = [
        Case(name: "a message in a group", rule: "message", notifies: true),
        Case(
            name: "a message between two",
            members: 2,
            rule: "room_one_to_one",
            notifies: true,
            sound: "default"
        ),
        Case(
            name: "an encrypted event in a group",
            type: "m.room.encrypted",
            content: "{}",
            rule: "encrypted",
            notifies: true
        ),
        Case(
            name: "an encrypted event between two",
            type: "m.room.encrypted",
            content: "{}",
            members: 2,
            rule: "encrypted_room_one_to_one",
            notifies: true,
            sound: "default"
        ),
        Case(
            name: "a call",
            type: "m.call.invite",
            content: "{}",
            rule: "call",
            notifies: true,
            sound: "ring"
        ),
        Case(
            name: "a notice",
            content: #"{"msgtype":"m.notice","body":"beep"}"#,
            members: 2,
            rule: "suppress_notices"
        ),
        Case(
            name: "an invitation for oneself",
            type: "m.room.member",
            content: #"{"membership":"invite"}"#,
            stateKey: alice.raw,
            rule: "invite_for_me",
            notifies: true,
            sound: "default"
        ),
        Case(
            name: "an invitation for another",
            type: "m.room.member",
            content: #"{"membership":"invite"}"#,
            stateKey: carol.raw,
            rule: "member_event"
        ),
        Case(
            name: "one's own removal",
            type: "m.room.member",
            content: #"{"membership":"leave"}"#,
            stateKey: alice.raw,
            rule: "member_event"
        ),
        Case(
            name: "a mention",
            content: #"{"body":"hi","m.mentions":{"user_ids":["\#(alice)"]}}"#,
            rule: "is_user_mention",
            notifies: true,
            highlights: true,
            sound: "default"
        ),
        Case(
            name: "a mention among others",
            content: #"{"m.mentions":{"user_ids":[1,"\#(bob)","\#(alice)"]}}"#,
            rule: "is_user_mention",
            notifies: true,
            highlights: true,
            sound: "default"
        ),
        Case(
            name: "a mention of another",
            content: #"{"m.mentions":{"user_ids":["\#(carol)"]}}"#,
            rule: "message",
            notifies: true
        ),
        Case(
            name: "a mention that is no list",
            content: #"{"m.mentions":{"user_ids":"\#(alice)"}}"#,
            rule: "message",
            notifies: true
        ),
        Case(
            name: "a mention of the room by a user with permission",
            content: #"{"m.mentions":{"room":true}}"#,
            levels: #"{"users":{"\#(bob)":50}}"#,
            rule: "is_room_mention",
            notifies: true,
            highlights: true
        ),
        Case(
            name: "a mention of the room by a user without permission",
            content: #"{"m.mentions":{"room":true}}"#,
            rule: "message",
            notifies: true
        ),
        Case(
            name: "a mention of the room where all users have permission",
            content: #"{"m.mentions":{"room":true}}"#,
            levels: #"{"notifications":{"room":0}}"#,
            rule: "is_room_mention",
            notifies: true,
            highlights: true
        ),
        Case(
            name: "a mention of the room that is no boolean",
            content: #"{"m.mentions":{"room":1}}"#,
            levels: #"{"notifications":{"room":0}}"#,
            rule: "message",
            notifies: true
        ),
        Case(
            name: "one's name in the text is no mention beside m.mentions",
            content: #"{"msgtype":"m.text","body":"Alice: hello alice","m.mentions":{}}"#,
            rule: "message",
            notifies: true
        ),
        Case(
            name: "a tombstone",
            type: "m.room.tombstone",
            content: "{}",
            stateKey: "",
            rule: "tombstone",
            notifies: true,
            highlights: true
        ),
        Case(
            name: "a tombstone with a state key",
            type: "m.room.tombstone",
            content: "{}",
            stateKey: "x",
            rule: nil
        ),
        Case(
            name: "a tombstone that is no state",
            type: "m.room.tombstone",
            content: "{}",
            rule: nil
        ),
        Case(name: "a reaction", type: "m.reaction", content: "{}", rule: "reaction"),
        Case(
            name: "a server ACL",
            type: "m.room.server_acl",
            content: "{}",
            stateKey: "",
            rule: "room.server_acl"
        ),
        Case(
            name: "an edit",
            content: #"{"body":"* hello","m.relates_to":{"rel_type":"m.replace"}}"#,
            rule: "suppress_edits"
        ),
        Case(
            name: "a reply in a thread",
            content: #"{"body":"hello","m.relates_to":{"rel_type":"m.thread"}}"#,
            rule: "message",
            notifies: true
        ),
        Case(name: "a topic", type: "m.room.topic", content: "{}", stateKey: "", rule: nil),
        Case(name: "a sticker", type: "m.sticker", content: "{}", rule: nil),
    ]

    @Test("The default rules produce the expected outcome for each kind of event", arguments: cases)
    func evaluate(row: Case) {
        let scene = PushScene(memberCount: row.members, levels: row.levels)
        let outcome = scene.outcome(row.type, row.content, stateKey: row.stateKey)
        #expect(outcome.ruleID == row.rule.map { ".m.rule.\($0)" })
        #expect(outcome.notifies == row.notifies)
        #expect(outcome.highlights == row.highlights)
        #expect(outcome.sound == row.sound)
        // The default rule set that all users share gives the same outcome.
        let event = PushEvent(
            type: row.type,
            sender: bob,
            roomID: room,
            stateKey: row.stateKey,
            content: json(row.content)
        )
        let power = RoomPower(
            create: CreateContent(version: .v11, sender: dave),
            levels: try? PowerLevels(json(row.levels), in: .v11)
        )
        let shared = PushRuleSet.defaults.evaluate(
            event,
            in: PushRoom(memberCount: row.members, power: power),
            for: PushRecipient(alice)
        )
        #expect(shared == outcome)
    }

    @Test("Users are not notified of their own events")
    func ownEvents() {
        #expect(PushScene().outcome(sender: alice) == .nothing)
    }

    @Test("The master rule disables all notifications, including those from user-defined rules")
    func master() throws {
        var scene = try PushScene().with("[]")
        #expect(scene.outcome().notifies)
        try scene.rules.setEnabled(.override, ".m.rule.master", true)
        #expect(scene.outcome() == PushScene.silentByMaster)
        #expect(scene.rules[.override].map(\.id).prefix(2) == [".m.rule.master", "test"])
    }

    @Test("Legacy mention rules apply only to events without m.mentions")
    func legacyOutcomes() {
        var scene = PushScene()
        func rule(_ content: String) -> String? { scene.outcome("m.room.message", content).ruleID }
        #expect(rule(#"{"body":"hi Alice!"}"#) == ".m.rule.contains_display_name")
        #expect(rule(#"{"body":"hi Alice!","m.mentions":{}}"#) == ".m.rule.message")
        #expect(rule(#"{"body":"hi Alicent"}"#) == ".m.rule.message")
        #expect(rule(#"{"body":"look @room"}"#) == ".m.rule.message")
        scene.levels = #"{"notifications":{"room":0}}"#
        #expect(rule(#"{"body":"look @room"}"#) == ".m.rule.roomnotif")
        #expect(rule(#"{"body":"look @room","m.mentions":{}}"#) == ".m.rule.message")
        scene.displayName = "A*"
        #expect(rule(#"{"body":"hi Abc"}"#) == ".m.rule.message")
        #expect(rule(#"{"body":"hi a*"}"#) == ".m.rule.contains_display_name")
        scene.displayName = nil
        #expect(rule(#"{"body":"hi alice"}"#) == ".m.rule.contains_user_name")
        #expect(rule(#"{"body":"hi alice","m.mentions":{}}"#) == ".m.rule.message")
    }
}

extension PushScene {
    /// The outcome of a rule without actions.
    static var silentByMaster: PushOutcome {
        var scene = PushScene()
        try? scene.rules.setEnabled(.override, ".m.rule.master", true)
        let outcome = scene.outcome()
        return outcome.ruleID == ".m.rule.master" && !outcome.notifies ? outcome : .nothing
    }
}
