import Primitives
import Raft
import RaftTestSupport
import Testing

/// Tests of the states that arise only if a majority has forgotten acknowledged entries.
@Suite("Contradicted committed entries")
struct ContradictionTests {
    /// Returns a group whose first replica has committed four entries of term 1.
    private func committedGroup() throws -> TestGroup {
        var group = try TestGroup(3, logs: [[1, 1, 1, 1]])
        group.deliver(.from(2, .append, term: 1, index: 4, logTerm: 1, commit: 4))
        _ = group.sent(by: 1)
        return group
    }

    @Test(
        "A follower fails if its leader has another entry at a committed index",
        arguments: [
            Message.from(2, .append, term: 2, index: 2, logTerm: 1, entries: [2]),
            Message.from(2, .append, term: 2, index: 3, logTerm: 2),
        ]
    )
    func follower(message: Message) throws {
        var group = try committedGroup()
        #expect(throws: StepError.contradicted(at: LogIndex(3))) { try group[1].step(message) }
        #expect(group.terms(1) == [1, 1, 1, 1])
    }

    @Test("A leader does not count an acknowledgement of entries that it never had")
    func leader() throws {
        var group = try TestGroup(3)
        group.elect(1)
        group.isolate(1)
        _ = try group[1].propose([[1]])
        group.settle()
        group.deliver(.from(2, .appendResponse, term: 1, index: 9))
        #expect(group[1].commitIndex == LogIndex(1))
    }
}
