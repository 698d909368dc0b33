import Primitives
import Raft
import RaftTestSupport
import Testing

/// Tests the restart of a group whose only voter, replica 4, is lost.
@Suite("Restart of a group")
struct GroupRestartTests {
    private func survivors(from chosen: EntryID = .zero) throws -> TestGroup {
        var group = try TestGroup(4, learners: [1, 2, 3], logs: [[1, 1, 1, 1], [1, 2], [1]])
        for id in 1...3 { group[id].beginRestart(among: TestGroup.ids(3), from: chosen) }
        return group
    }

    @Test("Only the most advanced log wins, and it replaces a longer conflicting tail")
    func election() throws {
        var group = try survivors()
        group.elect(1)
        #expect(!group[1].isLeader)
        group.elect(2)
        #expect((1...3).map(group.terms) == Array(repeating: [1, 2, 4], count: 3))
    }

    @Test("A replica without the chosen entry does not campaign")
    func chosenEntry() throws {
        var group = try survivors(from: EntryID(term: Term(2), index: LogIndex(2)))
        group[1].campaign()
        #expect(group[1].role == .follower)
    }

    @Test("The restart entry needs every survivor, and stops the campaigns of earlier voters")
    func unanimity() throws {
        var group = try survivors()
        group.elect(2)
        group.isolate(3)
        group[2].proposeRestart([1])
        group.settle()
        #expect(group[1].last.index == LogIndex(4) && group[2].commitIndex == LogIndex(3))
        group[1].adopt(VoterConfiguration(voters: TestGroup.ids(1)))
        group[1].campaign()
        #expect(group[1].role == .follower)
    }
}
