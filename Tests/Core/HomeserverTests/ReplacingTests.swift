import Homeserver
import Keyspace
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let alice: UserID = "@a:t"

@Suite("Values made from what is there")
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

    @Test("Of two that were made from the same, the second is refused until it was made anew")
    func second() throws {
        var leader = try Leader(withAccount: alice)
        /// Whether it was recorded. If not, then for what is there by now.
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
        let note = MembershipNoted(
            userID: alice,
            roomID: room,
            membership: "join",
            eventID: "$e",
            sender: alice,
            roomPartition: 1,
            position: 1,
            strippedState: [],
            directTo: false
        )
        return .deliverMessage(
            DeliverMessage(
                source: PartitionID(2),
                sequence: number,
                after: number > 1 ? number - 1 : nil,
                message: .membershipNoted(note)
            )
        )
    }

    @Test("What rooms say of a user is recorded at once; who reads in which they are waits for it")
    func notes() throws {
        var leader = try Leader(withAccount: alice)
        for number in 1...UInt64(3) {
            guard case .append = try leader.decide(note("!r\(number):t", number: number)) else {
                Issue.record("a note waited for another")
                return
            }
        }
        guard case .wait = try leader.decide(name("Ann", replacing: nil)) else {
            Issue.record("a room that the user is in would not hear of the new name")
            return
        }
    }

    @Test("While an entry under way sets the same item, nobody can say yet")
    func underWay() throws {
        var leader = try Leader(withAccount: alice)
        guard case .append = try leader.decide(tags("{}", replacing: nil)) else {
            Issue.record("an item is set whatever is there")
            return
        }
        guard case .wait = try leader.decide(tags("{}", replacing: .zero)) else {
            Issue.record("it was decided against rows that are about to change")
            return
        }
        // Who replaces any waits for nothing.
        guard case .append = try leader.decide(tags("{}", replacing: nil)) else {
            Issue.record("an item is set whatever is under way")
            return
        }
    }
}
