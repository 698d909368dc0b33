import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// The golden bytes of the facts, commands and rows of groups.
enum GoldenGroups {
    static let id = UserGroupID(trusted: "g")
    static let group = GroupChanged.group(UserGroupRow(id: id, name: "n"))
    static let member = GroupChanged.member(id, "@a:t", isMember: true)
    static let record = LinkedMemberRow(powerLevel: 50, isManaged: false)

    static func link(_ level: UInt8 = 50, opens: Bool = true) -> GroupChanged {
        .link(id, "!r:t", GroupLinkRow(powerLevel: level, adopts: false, opensPrivateRoom: opens))
    }

    static let facts = [
        GoldenFact(fact: .groupChanged(group), hex: "650100" + "0167016e0100"),
        GoldenFact(fact: .groupChanged(member), hex: "650101" + "01670440613a7401"),
        GoldenFact(fact: .groupChanged(link()), hex: "650102" + "01670421723a7401320001"),
        GoldenFact(fact: .groupChanged(.deletion(id)), hex: "650103" + "0167"),
        GoldenFact(
            fact: .linkedMemberSet(
                LinkedMemberSet(roomID: "!r:t", revision: 2, userID: "@a:t", row: record)
            ),
            hex: "66010421723a7402" + "0440613a740132ff000001"
        ),
        GoldenFact(
            fact: .removalsSet(RemovalsSet(Removals(.byLDAP, .held, ["@a:t"]), at: .zero)),
            hex: "bb01" + "0102010440613a7400"
        ),
    ]

    private static let step = SyncLinkedMembers.Step(
        member: Member(userID: "@a:t", keyID: 9, displayName: nil, avatarURL: nil),
        row: record
    )

    static let commands = [
        GoldenCommand(
            action: ScreenRemovals.commands(Removals(.bySCIM, .allowed, ["@a:t"]), among: 300)[0],
            hex: "bb01" + "0201010440613a74ac02"
        ),
        GoldenCommand(action: .changeGroups(ChangeGroups([.deletion(id)])), hex: "650101030167"),
        GoldenCommand(
            action: .syncLinkedMembers(
                SyncLinkedMembers(roomID: "!r:t", revision: 2, steps: [step])
            ),
            hex: "66010421723a740201" + "0440613a740900000132ff000001"
        ),
    ]
}

@Suite("Groups")
struct GroupTests {
    private let id = GoldenGroups.id
    private let all = [GoldenGroups.group, GoldenGroups.member, GoldenGroups.link()]

    @Test(
        "Invalid and duplicate names are rejected",
        arguments: ["", " a", "a;b", "a\n", "All-Staff", "N"]
    )
    func names(name: String) throws {
        var leader = try Leader(seed: 1, of: .control)
        _ = try leader.run(.changeGroups(ChangeGroups(all)))
        let row = UserGroupRow(id: UserGroupID(trusted: "h"), name: name)
        let outcome = try leader.run(.changeGroups(ChangeGroups([.group(row)])))
        #expect(outcome.rejection != nil)
    }

    @Test("A deleted group loses its members and links, and accepts no new ones")
    func deletion() throws {
        var leader = try Leader(seed: 1, of: .control)
        _ = try leader.run(.changeGroups(ChangeGroups(all)))
        #expect(try leader.reader.groupMembers(id) == ["@a:t"])
        _ = try leader.run(.changeGroups(ChangeGroups([.deletion(id)])))
        let outcome = try leader.run(.changeGroups(ChangeGroups([GoldenGroups.member])))
        #expect(outcome.rejection == .noSuchGroup)
        #expect(try leader.reader.groupMembers(id).isEmpty)
        #expect(try leader.reader.groupLinks(id).isEmpty)
    }

    @Test("A batch that is based on an earlier revision of the room is rejected")
    func staleRevision() throws {
        var leader = try Leader(seed: 1)
        try leader.record([GoldenGroups.facts[4].fact])
        let stale = SyncLinkedMembers(roomID: "!r:t", revision: 1, steps: [])
        let outcome = try leader.run(.syncLinkedMembers(stale))
        #expect(outcome.rejection == .changedMeanwhile)
    }

    private func restore(later: [GroupChanged]) -> RestoredChanges {
        var changes = RestoredChanges()
        for change in all { changes.restore(.groupChanged(change)) }
        for change in later { changes.later(.groupChanged(change)) }
        return changes
    }

    private func appended(by changes: RestoredChanges, pausing: Bool = false) -> [GroupChanged] {
        changes.controlFacts(pausingIntegrations: pausing, pausingExpiry: false).compactMap {
            $0.payload as? GroupChanged
        }
    }

    @Test("A restore keeps later removals and lower levels, and undoes later grants")
    func narrowing() {
        let removal = GroupChanged.member(id, "@a:t", isMember: false)
        let kept: [GroupChanged] = [removal, GoldenGroups.link(10), .deletion(id)]
        #expect(appended(by: restore(later: kept)) == kept)
        let grants: [GroupChanged] = [
            removal, GoldenGroups.member, .member(id, "@b:t", isMember: true),
            GoldenGroups.link(100),
        ]
        #expect(appended(by: restore(later: grants)).isEmpty)
        #expect(
            appended(by: restore(later: []), pausing: true) == [GoldenGroups.link(opens: false)]
        )
    }

    @Test("A restore deletes the rows that a later Raft snapshot lacks")
    func laterSnapshot() throws {
        var changes = restore(later: [])
        try Array("g\0\u{1}@a:t".utf8).withUnsafeBytes { bytes in
            var key = KeyParser(bytes, skipping: 0)
            try changes.recordLater(rowOf: .groupMember, &key, [], of: .control)
        }
        changes.recordLaterDeletions()
        #expect(appended(by: changes) == [.link(id, "!r:t", nil), .deletion(id)])
    }
}
