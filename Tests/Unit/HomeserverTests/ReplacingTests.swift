import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

/// Tests the conflicts of profile changes and conditional updates with in-flight entries.
@Suite("Compare-and-set of account data and profiles")
struct ReplacingTests {
    private func tags(_ content: String, replacing index: LogIndex?) -> Command.Action {
        .setAccountData(
            SetAccountData(
                userID: alice,
                roomID: "!r:t",
                type: "m.tag",
                content: Array(content.utf8),
                replacing: index
            )
        )
    }

    private func name(_ name: String, replacing index: LogIndex?) -> Command.Action {
        .setProfile(
            SetProfile(userID: alice, displayName: name, avatarURL: nil, replacing: index)
        )
    }

    @Test(
        "Of two updates based on the same version, the second is rejected until it uses the new version"
    )
    func second() throws {
        var leader = try Leader(withAccount: alice)
        /// Returns whether the command was logged, and checks that any rejection is a version
        /// conflict.
        func run(_ action: Command.Action) throws -> Bool {
            if try leader.run(action).facts != nil { return true }
            guard case .rejected(.changedMeanwhile) = try leader.decide(action) else {
                Issue.record("refused for another reason")
                return false
            }
            return false
        }
        func tagsIndex() throws -> LogIndex {
            try leader.reader.accountData(alice, "!r:t", "m.tag")?.index ?? .zero
        }
        let none = try tagsIndex()
        #expect(none == .zero)
        #expect(try run(tags("{}", replacing: none)))
        #expect(try !run(tags(#"{"x":1}"#, replacing: none)))
        #expect(try run(tags(#"{"x":1}"#, replacing: tagsIndex())))

        let profile = try leader.reader.profile(alice)?.index
        #expect(profile != nil)
        #expect(try run(name("Anna", replacing: profile)))
        #expect(try !run(name("Ann", replacing: profile)))
        #expect(try run(name("Ann", replacing: nil)))
    }

    private func note(_ room: RoomID, number: UInt64) -> Command.Action {
        let note = MembershipChanged(
            userID: alice,
            roomID: room,
            membership: "join",
            eventID: "$e",
            sender: alice,
            roomPartition: 1,
            position: 1,
            strippedState: [],
            isDirect: false
        )
        return .deliverMessage(
            DeliverMessage(
                source: PartitionID(2),
                sequence: number,
                after: number > 1 ? number - 1 : nil,
                message: .membershipChanged(note)
            )
        )
    }

    @Test("Membership changes do not wait for each other, but a profile change waits for them")
    func membershipChanges() throws {
        var leader = try Leader(withAccount: alice)
        for number in 1...UInt64(3) {
            guard case .append = try leader.decide(note("!r\(number):t", number: number)) else {
                Issue.record("a note waited for another")
                return
            }
        }
        guard case .wait = try leader.decide(name("Ann", replacing: nil)) else {
            Issue.record("a joined room would not receive the new name")
            return
        }
    }

    @Test("A conditional update waits while an in-flight entry sets the same item")
    func inFlight() throws {
        var leader = try Leader(withAccount: alice)
        guard case .append = try leader.decide(tags("{}", replacing: nil)) else {
            Issue.record("an item is set whatever is there")
            return
        }
        guard case .wait = try leader.decide(tags("{}", replacing: .zero)) else {
            Issue.record("it was decided against rows that are about to change")
            return
        }
        // An unconditional update does not wait.
        guard case .append = try leader.decide(tags("{}", replacing: nil)) else {
            Issue.record("an item must be set regardless of in-flight entries")
            return
        }
    }
}
