import MatrixModel
import MatrixRules
import Testing

/// Tests the membership and power levels that a user needs to send or redact events.
@Suite("Authorization: sending")
struct SendRulesTests {
    @Test("Only joined users may send events", arguments: Membership.allCases)
    func joinedOnly(membership: Membership) {
        var room = RoomFixture(.v11)
        room.memberships[carol] = membership
        let expected: AuthorizationDenial? = membership == .join ? nil : .senderNotJoined
        #expect(room.send("m.room.message", by: carol) == expected)
        #expect(room.send("m.room.redaction", by: carol) == expected)
    }

    @Test("A version 12 creator who is not joined may not send events")
    func absentCreator() {
        var room = RoomFixture(.v12)
        room.memberships[alice] = .leave
        #expect(room.send("m.room.message", by: alice) == .senderNotJoined)
    }

    struct LevelCase: Sendable {
        let levels: String
        let type: String
        let isState: Bool
        let needed: PowerLevel
    }

    static let levelCases: [LevelCase] = [
        LevelCase(levels: "{}", type: "m.room.message", isState: false, needed: 0),
        LevelCase(levels: "{}", type: "m.room.name", isState: true, needed: 50),
        LevelCase(levels: #"{"events_default":7}"#, type: "m.reaction", isState: false, needed: 7),
        LevelCase(levels: #"{"events_default":7}"#, type: "m.reaction", isState: true, needed: 50),
        LevelCase(levels: #"{"state_default":9}"#, type: "m.room.name", isState: true, needed: 9),
        LevelCase(levels: #"{"state_default":9}"#, type: "m.room.name", isState: false, needed: 0),
        LevelCase(
            levels: #"{"state_default":9,"events":{"m.room.name":3}}"#,
            type: "m.room.name",
            isState: true,
            needed: 3
        ),
        LevelCase(
            levels: #"{"events":{"m.room.message":-5}}"#,
            type: "m.room.message",
            isState: false,
            needed: -5
        ),
        LevelCase(
            levels: #"{"events":{"m.room.redaction":60}}"#,
            type: "m.room.redaction",
            isState: false,
            needed: 60
        ),
        // The redact level does not affect sending a redaction event.
        LevelCase(
            levels: #"{"redact":100}"#,
            type: "m.room.redaction",
            isState: false,
            needed: 0
        ),
    ]

    @Test(
        "Sending an event requires the power level for its type",
        arguments: levelCases,
        RoomVersion.allCases
    )
    func levels(row: LevelCase, version: RoomVersion) throws {
        var room = RoomFixture(version)
        room.levels = try PowerLevels(json(row.levels), in: version)
        let key: String? = row.isState ? "" : nil
        room.setLevel(bob, row.needed.raw)
        #expect(room.send(row.type, by: bob, stateKey: key) == nil)
        room.setLevel(bob, row.needed.raw - 1)
        #expect(
            room.send(row.type, by: bob, stateKey: key)
                == .insufficientPower(needed: row.needed, has: PowerLevel(row.needed.raw - 1))
        )
    }

    @Test("users_default is the level of every unlisted user")
    func usersDefault() {
        var room = RoomFixture(.v11)
        room.levels?.usersDefault = 50
        #expect(room.send("m.room.name", by: bob, stateKey: "") == nil)
        room.setLevel(bob, 0)
        #expect(
            room.send("m.room.name", by: bob, stateKey: "")
                == .insufficientPower(needed: 50, has: 0)
        )
    }

    @Test(
        "Without power levels, only creators have a level above 0",
        arguments: RoomVersion.allCases
    )
    func noPowerLevels(version: RoomVersion) {
        var room = RoomFixture(version, additionalCreators: [carol])
        room.levels = nil
        room.memberships[carol] = .join
        let power = RoomPower(create: room.create, levels: nil)
        #expect(power.level(of: alice) == (version.creatorsAreAboveLevels ? .infinite : 100))
        #expect(power.level(of: carol) == (version.creatorsAreAboveLevels ? .infinite : 0))
        #expect(power.level(of: bob) == 0)
        #expect(room.send("m.room.name", by: alice, stateKey: "") == nil)
        #expect(
            room.send("m.room.name", by: bob, stateKey: "")
                == .insufficientPower(needed: 50, has: 0)
        )
        #expect(room.send("m.room.message", by: bob) == nil)
    }

    @Test(
        "Unlisted creators have unlimited power in version 12 and the default level in version 11"
    )
    func creatorPower() throws {
        var old = RoomFixture(.v11)
        old.levels = try PowerLevels(json(#"{"state_default":500}"#), in: .v11)
        #expect(
            old.send("m.room.name", by: alice, stateKey: "")
                == .insufficientPower(needed: 500, has: 0)
        )
        var new = RoomFixture(.v12, additionalCreators: [bob])
        new.levels = try PowerLevels(json(#"{"state_default":9007199254740991}"#), in: .v12)
        #expect(new.send("m.room.name", by: alice, stateKey: "") == nil)
        #expect(new.send("m.room.name", by: bob, stateKey: "") == nil)
    }

    @Test("A state key that begins with @ may be set only by that user")
    func foreignStateKey() {
        let room = RoomFixture(.v11)
        #expect(room.send("x.custom", by: alice, stateKey: alice.raw) == nil)
        #expect(room.send("x.custom", by: alice, stateKey: bob.raw) == .foreignStateKey)
        #expect(room.send("x.custom", by: alice, stateKey: "@") == .foreignStateKey)
        #expect(room.send("x.custom", by: alice, stateKey: "_\(bob)") == nil)
        // Canonically equivalent user IDs are different users.
        var spelled = room
        let composed = UserID(trusted: "@\u{E9}:example.org")
        spelled.memberships[composed] = .join
        spelled.setLevel(composed, 50)
        #expect(spelled.send("x.custom", by: composed, stateKey: composed.raw) == nil)
        #expect(
            spelled.send("x.custom", by: composed, stateKey: "@e\u{301}:example.org")
                == .foreignStateKey
        )
    }

    @Test("A user may redact their own events, and other users' events only with the redact level")
    func redactions() {
        var room = RoomFixture(.v11)
        room.setLevel(bob, 50)
        let power = RoomPower(create: room.create, levels: room.levels)
        #expect(power.permitsRedaction(by: carol, of: carol))
        #expect(!power.permitsRedaction(by: carol, of: bob))
        #expect(power.permitsRedaction(by: bob, of: carol))
        #expect(power.permitsRedaction(by: alice, of: bob))
        room.levels?.redact = 51
        let stricter = RoomPower(create: room.create, levels: room.levels)
        #expect(!stricter.permitsRedaction(by: bob, of: carol))
        #expect(stricter.permitsRedaction(by: bob, of: bob))
    }

    @Test("Notification levels default to 50")
    func notifications() throws {
        var room = RoomFixture(.v11)
        #expect(RoomPower(create: room.create, levels: room.levels).levelToNotify("room") == 50)
        #expect(RoomPower(create: room.create, levels: nil).levelToNotify("room") == 50)
        room.levels = try PowerLevels(json(#"{"notifications":{"room":20}}"#), in: .v11)
        let power = RoomPower(create: room.create, levels: room.levels)
        #expect(power.levelToNotify("room") == 20)
        #expect(power.levelToNotify("other") == 50)
    }

    @Test("Authorisation denials have readable messages")
    func messages() {
        let denials: [AuthorizationDenial] = [
            .senderNotJoined, .insufficientPower(needed: 50, has: 0), .notInvited,
            .targetPowerTooHigh(.infinite, .infinite), .powerLevelChange("users.@a:b"),
        ]
        for denial in denials { #expect(!"\(denial)".isEmpty) }
        #expect("\(denials[1])" == "This action requires power level 50, but your power level is 0")
        #expect("\(denials[3])".contains("infinite"))
    }
}
