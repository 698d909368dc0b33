import MatrixModel
import MatrixRules
import Testing

/// Tests of events that only some room versions allow, transcribed from the rules of each version.
/// Synapse 1.163.2 gives the same results.
@Suite("Authorization: differences between room versions")
struct VersionRulesTests {
    struct Case: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let allowed: ClosedRange<Int>
        let joinRule: String
        /// The membership of Carol, who is not joined and has no power level. Alice has level 100,
        /// Bob 50 and Dave 0.
        let membership: Membership
        let type: String
        let stateKey: String
        let sender: UserID
        let content: String

        init(
            _ name: String,
            _ allowed: ClosedRange<Int>,
            joinRule: String = "invite",
            membership: Membership = .leave,
            _ type: String,
            _ stateKey: String,
            by sender: UserID,
            _ content: String = "{}"
        ) {
            testDescription = name
            self.allowed = allowed
            self.joinRule = joinRule
            self.membership = membership
            self.type = type
            self.stateKey = stateKey
            self.sender = sender
            self.content = content
        }

        /// Returns a case in which Carol changes her own membership.
        static func carol(
            _ name: String,
            _ allowed: ClosedRange<Int>,
            _ joinRule: String,
            from membership: Membership = .leave,
            _ content: String
        ) -> Case {
            let user = user("carol")
            return Case(
                name,
                allowed,
                joinRule: joinRule,
                membership: membership,
                "m.room.member",
                user.raw,
                by: user,
                content
            )
        }

        static func levels(
            _ name: String,
            _ allowed: ClosedRange<Int>,
            by sender: UserID,
            _ content: String
        ) -> Case {
            Case(name, allowed, "m.room.power_levels", "", by: sender, content)
        }
    }

    private static let authorisedJoin =
        #"{"join_authorised_via_users_server":"@alice:example.org","membership":"join"}"#

    private static let join = #"{"membership":"join"}"#
    private static let knock = #"{"membership":"knock"}"#

    static let cases: [Case] = [
        Case("a non-member's aliases", 3...5, "m.room.aliases", "example.org", by: carol),
        Case("aliases without power", 3...5, "m.room.aliases", "example.org", by: dave),
        Case("another server's aliases", 6...12, "m.room.aliases", "elsewhere.org", by: alice),
        .carol("a knock", 7...12, "knock", knock),
        .carol("an invited join where one may knock", 7...12, "knock", from: .invite, join),
        .carol("a restricted join", 8...12, "restricted", authorisedJoin),
        .carol("an invited join where it is restricted", 8...12, "restricted", from: .invite, join),
        .carol("a restricted join or knock", 10...12, "knock_restricted", authorisedJoin),
        .carol("a knock where joins are restricted", 10...12, "knock_restricted", knock),
        .levels(
            "a notification level above one's own",
            3...5,
            by: bob,
            #"{"notifications":{"room":60},"users":{USERS}}"#
        ),
        .levels(
            "a level as text",
            3...9,
            by: alice,
            #"{"ban":"50","events":{"x":" +007 "},"users":{USERS}}"#
        ),
        .levels(
            "a user's level as text",
            3...9,
            by: alice,
            #"{"users":{"@carol:example.org":"-5",USERS}}"#
        ),
        .levels(
            "a creator among the levels",
            3...11,
            by: alice,
            #"{"users":{"@alice:example.org":100}}"#
        ),
    ]

    @Test(
        "A version-dependent event is allowed only in its range of room versions",
        arguments: cases
    )
    func allowed(row: Case) throws {
        for version in RoomVersion.allCases {
            var room = RoomFixture(version)
            room.setLevel(bob, 50)
            room.memberships[dave] = .join
            room.memberships[carol] = row.membership
            room.joinRules = JoinRules(json(#"{"join_rule":"\#(row.joinRule)"}"#))
            let creator = version.creatorsAreAboveLevels ? "" : #""@alice:example.org":100,"#
            let users = creator + #""@bob:example.org":50"#
            let parts = row.content.split(separator: "USERS", omittingEmptySubsequences: false)
            let denial = room.send(
                row.type,
                by: row.sender,
                stateKey: row.stateKey,
                content: parts.joined(separator: users)
            )
            let number = try #require(Int(version.rawValue))
            #expect((denial == nil) == row.allowed.contains(number), "\(version): \(denial as Any)")
        }
    }

    @Test(
        "String and fractional power levels are accepted only in the room versions that allow them"
    )
    func levels() throws {
        func ban(_ text: String, _ version: RoomVersion) -> PowerLevel? {
            try? PowerLevels(json(#"{"ban":\#(text)}"#), in: version).ban
        }
        for (text, level) in [
            (#""50""#, 50), (#"" 050\t""#, 50), (#""+7""#, 7), (#""-100""#, -100),
        ] {
            #expect(ban(text, .v3) == PowerLevel(level))
            #expect(ban(text, .v9) == PowerLevel(level))
            #expect(ban(text, .v10) == nil)
        }
        for text in [
            #""""#, #"" ""#, #""5 0""#, #""5.0""#, #""1e2""#, #""0x10""#, #""+-5""#, #""५""#,
            #""9007199254740992""#, #""-9223372036854775808""#, "true", "null", "[50]",
        ] {
            #expect(ban(text, .v3) == nil, "\(text)")
        }
        for (text, level) in [("50.57", 50), ("-0.9", 0), ("5.114698E4", 51146)] {
            #expect(ban(text, .v5) == PowerLevel(level))
            #expect(ban(text, .v6) == nil)
        }
        #expect(ban("1e300", .v3) == nil)
    }

    @Test("Before version 11, the creator is the user named in the create event's content")
    func creator() throws {
        let bare = json(#"{"room_version":"10"}"#)
        #expect(throws: AuthorizationDenial.createCreator) {
            try CreateContent(bare, sender: alice)
        }
        let named = json(#"{"creator":"@bob:example.org","room_version":"10"}"#)
        let create = try CreateContent(named, sender: alice)
        #expect(create.isCreator(bob) && !create.isCreator(alice))
        let power = RoomPower(create: create, levels: nil)
        #expect(power.level(of: bob) == 100 && power.level(of: alice) == 0)
        let later = json(#"{"creator":"@bob:example.org","room_version":"11"}"#)
        #expect(try CreateContent(later, sender: alice).isCreator(alice))
    }

    @Test("The user who authorises a join is included in auth_events from version 8 onwards")
    func authEvents() {
        let event = AuthorizableEvent(
            type: "m.room.member",
            stateKey: carol.raw,
            sender: carol,
            content: json(Self.authorisedJoin)
        )
        for version in RoomVersion.allCases {
            let slots = authEventSlots(for: event, in: version)
            #expect(
                slots.contains(StateSlot("m.room.member", alice.raw)) == version.hasRestrictedJoins
            )
        }
    }
}
