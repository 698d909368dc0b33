import Primitives
import Raft
import RaftTestSupport
import Testing

/// Tests of a Raft replica whose log contains an entry that cannot be read.
@Suite("Raft with a corrupt log")
struct CorruptRaftLogTests {
    private func groupWithCorruptEntry(_ index: UInt64) throws -> TestGroup {
        var group = try TestGroup(3, logs: [[1, 1, 1], [1, 1, 1], [1, 1, 1]])
        group[1].reader.faults = [LogIndex(index)]
        return group
    }

    @Test("Applying stops before an unreadable entry and resumes when the entry is repaired")
    func applying() throws {
        var group = try groupWithCorruptEntry(2)
        try group[1].step(.from(2, .append, term: 1, index: 3, logTerm: 1, commit: 3))
        group.work(1)
        #expect(group[1].status().faultAt == LogIndex(2) && group.applied[0].count == 1)
        #expect(!group[1].hasReady)
        group[1].reader.faults = []
        group[1].repaired()
        group.work(1)
        #expect(group.applied[0].count == 3)
    }

    @Test(
        "A delayed append does not truncate the log after an unreadable entry, but a new leader does"
    )
    func lateAppend() throws {
        var group = try groupWithCorruptEntry(2)
        try group[1].step(.from(2, .append, term: 1, entries: [1, 1]))
        group.work(1)
        #expect(group.terms(1) == [1, 1, 1])
        try group[1].step(.from(3, .append, term: 2, index: 1, logTerm: 1, entries: [1, 2]))
        group.work(1)
        #expect(group.terms(1) == [1, 1, 2])
    }

    @Test(
        "A replica with a corrupt log does not campaign, but still votes and acknowledges entries"
    )
    func campaigning() throws {
        var group = try groupWithCorruptEntry(2)
        group.tick(1, 50)
        group[1].campaign()
        #expect(group[1].role == .follower)
        group.elect(2)
        #expect(group[2].isLeader && group[1].vote == ReplicaID(2))
        _ = try group[2].propose([[1]])
        group.settle()
        #expect(group[2].commitIndex == LogIndex(5) && group.terms(1).count == 5)
    }

    @Test("A leader that cannot read an entry offers a snapshot instead")
    func leading() throws {
        var group = try TestGroup(2, logs: [[1, 1, 1], []])
        group.elect(1)
        #expect(group.terms(2).count == 4)
        var other = try TestGroup(2, logs: [[1, 1, 1], []])
        other[1].campaign()
        other.work(1)
        try other[1].step(.from(2, .voteResponse, term: 2))
        other.work(1)
        other[1].reader.faults = [LogIndex(2)]
        other[1].reader.newestSnapshot = SnapshotMetadata(
            index: LogIndex(3),
            term: Term(1),
            configuration: other[1].configuration
        )
        var refusal = Message.from(2, .appendResponse, term: 2, index: 3)
        refusal.rejects = true
        try other[1].step(refusal)
        #expect(other.sent(by: 1).map(\.kind) == [.snapshot])
    }

    @Test(
        "A replica does not start if its last entry is unreadable, because voting needs that entry's term"
    )
    func lastEntry() {
        var log = MemoryLog()
        log.append([Entry(term: Term(1), index: LogIndex(1))])
        log.faults = [LogIndex(1)]
        #expect(throws: RaftError.self) {
            try RaftNode(
                settings: RaftSettings(id: ReplicaID(1), seed: 1),
                hardState: nil,
                configuration: VoterConfiguration(voters: [ReplicaID(1)]),
                applied: .zero,
                log: log
            )
        }
    }
}
