import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests the rules, departures and directory entries that a restore keeps in a room.
@Suite("Restored rooms")
struct RestoredRoomTests {
    typealias Form = SnapshotFactsTests.Form

    /// The result of a restore.
    private struct Restored {
        var facts: [Fact] = []
        var report: [String] = []

        var events: [StoredEvent] {
            facts.compactMap { if case .eventAppended(let fact) = $0 { fact.event } else { nil } }
        }
        var ids: [String] { events.map(\.eventID.raw) }
        var contents: [JSONValue] { events.compactMap { try? JSONValue(parsing: $0.clear) } }
    }

    private static func creation(of room: RoomID, keyID: UInt64) -> [Fact] {
        let id = EventID(trusted: "$c\(keyID)")
        return [
            .roomCreated(RoomCreated(roomID: room, version: "10", keyID: keyID, creator: "@m:t")),
            roomEvent(
                id,
                "m.room.create",
                key: "",
                content: #"{"creator":"@m:t","room_version":"10"}"#
            ).moved(to: room),
        ]
    }

    /// A public and listed room, in which @m:t and @a:t have the level 100.
    private var start: [Fact] {
        let account = AccountCreated(
            userID: "@a:t",
            keyID: 9,
            createdAt: 1,
            isAdministrator: false,
            encryptedCredentials: [1]
        )
        return [.accountCreated(account)] + Self.creation(of: "!r:t", keyID: 7) + [
            member("$j", "join", by: "@a:t"), membership("join"), joinRule("$open", "public"),
            levels("$p", #""users":{"@a:t":100,"@m:t":100}"#), listing(true),
        ]
    }

    private let departure = member("$own", "leave", by: "@a:t")

    private func joinRule(
        _ id: EventID,
        _ rule: String,
        by sender: UserID = "@m:t",
        depth: UInt64 = 1
    ) -> Fact {
        roomEvent(
            id,
            "m.room.join_rules",
            key: "",
            content: #"{"join_rule":"\#(rule)"}"#,
            by: sender,
            depth: depth
        )
    }

    private func levels(
        _ id: EventID,
        _ members: String,
        by sender: UserID = "@m:t",
        after: [EventID] = [],
        depth: UInt64 = 1
    ) -> Fact {
        roomEvent(
            id,
            "m.room.power_levels",
            key: "",
            content: "{\(members)}",
            by: sender,
            after: after,
            depth: depth
        )
    }

    private func listing(_ isPublic: Bool, of room: RoomID = "!r:t") -> Fact {
        .roomPublished(RoomPublished(roomID: room, isPublic: isPublic))
    }

    private func membership(_ value: String) -> Fact {
        .membershipChanged(
            MembershipChanged(
                userID: "@a:t",
                roomID: "!r:t",
                membership: value,
                eventID: "$j",
                sender: "@a:t",
                roomPartition: 1,
                position: 1,
                strippedState: [],
                isDirect: false
            )
        )
    }

    /// The entries of an upgrade to !s:t, which mutes the old room.
    private var upgrade: [[Fact]] {
        let users = #""users":{"@a:t":100,"@m:t":100}"#
        let copies = [
            levels("$first", #""users":{"@m:t":100}"#, depth: 2),
            joinRule("$copy", "public", depth: 3),
            levels("$last", users, depth: 4),
        ]
        let tombstone = roomEvent("$t", "m.room.tombstone", key: "", depth: 9)
        return [
            Self.creation(of: "!s:t", keyID: 8) + copies.map { $0.moved(to: "!s:t") } + [
                listing(true, of: "!s:t"), tombstone, listing(false),
            ],
            [levels("$mute", #""events_default":50,"invite":50,"# + users, depth: 10)],
        ]
    }

    /// Restores `start` and `before`, given the later entries or the rows that they write.
    private func restore(
        _ later: [[Fact]],
        as form: Form = .facts,
        before: [Fact] = [],
        discarding: [String] = [],
        reviving: Set<UInt64> = []
    ) throws -> Restored {
        var changes = RestoredChanges()
        (changes.isPointInTime, changes.revivedKeys) = (true, reviving)
        changes.discards = discarding.compactMap { LaterChange.Selector($0) }
        for fact in start + before { changes.restore(fact) }
        switch form {
        case .facts:
            for (index, facts) in zip(UInt64(5)..., later) {
                changes.recordLater(
                    facts,
                    at: LogIndex(index),
                    clock: HybridTimestamp(index),
                    of: .control
                )
            }
        case .rows:
            try ProjectedRows(entries: [start + before] + later).forEach {
                try changes.recordLater(rowOf: $0, &$1, $2, of: .control)
            }
        }
        var result = Restored()
        try changes.appendRoomEntries(in: PartitionMap(count: 1), of: ServerName(trusted: "t")) {
            result.facts += $1
            return LogIndex(50)
        }
        result.report = changes.summary.groups.map {
            "\($0.first.kind.rawValue) \($0.count) \($0.outcome)"
        }
        return result
    }

    @Test("A later rule is kept only if it is the latest and is stricter", arguments: Form.allCases)
    func rules(form: Form) throws {
        let (closed, reopened) = (
            joinRule("$closed", "invite"), joinRule("$again", "public", by: "@x:t")
        )
        let narrowed = try restore([[closed]], as: form)
        #expect(narrowed.ids == ["$closed"] && narrowed.report == ["room-state 1 narrowed"])
        #expect(try restore([[closed], [reopened]], as: form).facts == [])
        let widened = try restore([[reopened]], as: form, before: [closed])
        #expect(widened.facts == [] && widened.report == ["room-state 1 undone"])
        #expect(try restore([[closed]], as: form, discarding: ["room-state"]).facts == [])
        #expect(
            try restore([[closed], [reopened]], as: form, discarding: ["room-state:@x:t"]).ids == [
                "$closed"
            ]
        )
    }

    @Test(
        "A demotion stays and a promotion is undone, also in a further restore",
        arguments: Form.allCases
    )
    func powerLevels(form: Form) throws {
        let change = levels("$q", #""users":{"@b:t":100,"@m:t":100}"#)
        let first = try restore([[change]], as: form)
        #expect(first.contents.map { $0["users"] } == [["@m:t": 100]] && first.ids != ["$q"])
        #expect(try restore([[change], first.facts], as: form).facts == first.facts)
        #expect(try restore([], as: form, before: first.facts).facts == [])
    }

    @Test("The redaction of a later rule does not undo a restriction", arguments: Form.allCases)
    func redactedRule(form: Form) throws {
        // A redaction removes `invite` up to room version 10.
        let result = try restore(
            [
                [levels("$r", #""invite":50"#)],
                [roomEvent("$x", "m.room.redaction", redacts: "$r")],
            ],
            as: form,
            before: [levels("$q", #""invite":50,"users":{"@a:t":100}"#)]
        )
        #expect(result.ids.count == 2 && !result.ids.contains("$r"))
        #expect(result.contents.first?["invite"] == 50 && result.contents.first?["users"] == [:])
    }

    @Test("A room that is archived in either state stays archived, but only the server archives")
    func archive() throws {
        let marked = #""events_default":1000000,"io.warbler.archived":0,"users":{"@m:t":100}"#
        let archived = levels("$a", marked, by: "@Notices:t")
        for (before, later) in [([], archived), ([archived], levels("$q", #""kick":60"#))] {
            let events = try restore([[later]], before: before).events
            #expect(events.map(RoomArchive.isMarked) == [true])
        }
        #expect(try restore([[levels("$q", marked)]]).events.map(RoomArchive.isMarked) == [false])
    }

    @Test("An undone upgrade keeps only the changes that followed it", arguments: Form.allCases)
    func upgrades(form: Form) throws {
        #expect(try restore(upgrade, as: form).facts == [])
        let closed = [
            joinRule("$closed", "invite", depth: 5).moved(to: "!s:t"), listing(false, of: "!s:t"),
        ]
        let result = try restore(upgrade + [closed], as: form)
        #expect(result.contents == [["join_rule": "invite"]] && result.facts.last == listing(false))

        let demotion = levels(
            "$d",
            #""events_default":50,"invite":50,"users":{"@m:t":100}"#,
            after: ["$mute"],
            depth: 11
        )
        let content = try #require(try restore(upgrade + [[demotion]], as: form).contents.first)
        #expect(content["events_default"] == 0 && content["users"] == ["@m:t": 100])
    }

    @Test(
        "A departure stays unless the user has joined the room or its replacement",
        arguments: Form.allCases
    )
    func departures(form: Form) throws {
        let join = member("$j2", "join", by: "@a:t")
        let left = try restore([[departure], [member("$i", "invite")]], as: form)
        #expect(left.ids == ["$own"] && left.report.contains("leave 1 kept"))
        #expect(try restore([[departure], [join]], as: form).facts == [])
        #expect(try restore([[departure]], as: form, discarding: ["leave:@a:t"]).facts == [])

        let moved = upgrade + [[join.moved(to: "!s:t")], [departure]]
        #expect(try restore(moved, as: form).facts == [])
        #expect(try restore(moved, as: form, before: [member("$i", "invite")]).ids == ["$own"])
        let again = member("$own2", "leave", by: "@a:t").moved(to: "!s:t")
        #expect(try restore(moved + [[again]], as: form).contents == [["membership": "leave"]])
    }

    @Test("A forgotten room stays forgotten while the user stays outside", arguments: Form.allCases)
    func forgetting(form: Form) throws {
        let forgotten = Fact.roomForgotten(RoomForgotten(userID: "@a:t", roomID: "!r:t"))
        let later = [[departure], [membership("leave")], [forgotten]]
        #expect(try restore(later, as: form).facts.last == forgotten)
        #expect(try !restore(later + [[membership("invite")]], as: form).facts.contains(forgotten))
        #expect(try restore(later, as: form, discarding: ["leave"]).facts == [])
    }

    @Test("A departure is undone together with the deactivation or the erasure that caused it")
    func causes() throws {
        let deactivation = [
            Fact.accountDeactivated(AccountDeactivated(userID: "@a:t", erased: false))
        ]
        let reactivation = [Fact.accountReactivated(AccountReactivated(userID: "@a:t"))]
        #expect(try restore([deactivation, [departure]]).ids == [])
        #expect(try restore([[departure], deactivation]).ids == ["$own"])
        let reactivated = [deactivation, [departure], reactivation]
        #expect(try restore(reactivated).ids == ["$own"])
        for kind in ["deactivation", "reactivation"] {
            #expect(try restore(reactivated, discarding: [kind]).ids == [])
        }
        #expect(
            try restore([deactivation, reactivation, [departure]], discarding: ["deactivation"]).ids
                == ["$own"]
        )

        #expect(try restore([[departure, listing(false)]]).ids == ["$own"])
        #expect(try restore([[departure, listing(false)]], reviving: [7]).ids == [])
        #expect(try restore([[departure], [listing(false)]], reviving: [7]).ids == ["$own"])
    }

    @Test("A room that was removed from the directory stays unlisted", arguments: Form.allCases)
    func directory(form: Form) throws {
        #expect(try restore([[listing(false)]], as: form).facts == [listing(false)])
        #expect(try restore([[listing(false)], [listing(true)]], as: form).facts == [])
        #expect(try restore([[listing(true)]], as: form, before: [listing(false)]).facts == [])
    }
}
