import Primitives
import Raft
import RaftTestSupport
import Testing

/// Tests of the Raft dissertation's claims about leadership transfer, membership changes, snapshots
/// and reads. A title begins with the section number.
@Suite("Dissertation 3.10, 4, 5, 6: transfer, membership, snapshots, reads")
struct PaperMembershipTests {
    private func id(_ number: UInt64) -> ReplicaID { ReplicaID(number) }

    // MARK: Leadership transfer

    @Test("3.10 Leadership transfers immediately to a follower that is up to date")
    func transfer() throws {
        var group = try TestGroup(3) {
            $0.preVote = true
            $0.checkQuorum = true
        }
        group.elect(1)
        group[1].transferLeadership(to: id(3))
        group.settle()
        #expect(group[3].isLeader && group[1].leader == id(3))
    }

    @Test("A candidate that may no longer start elections declines its victory")
    func lateVotes() throws {
        var group = try TestGroup(3)
        group[3].campaign()
        group[3].mayBecomeLeader = false
        group.settle()
        #expect(!group[3].isLeader)
        group.elect(1)
        #expect(group[3].leader == id(1))
    }

    @Test("3.10 A lagging transfer target catches up first, and proposals are rejected meanwhile")
    func transferToLaggard() throws {
        var group = try TestGroup(3)
        group.elect(1)
        group.isolate(3)
        _ = try group[1].propose([[1], [2]])
        group.settle()
        group.heal()
        group[1].transferLeadership(to: id(3))
        #expect(throws: ProposeError.transferring(to: id(3))) { try group[1].propose([[3]]) }
        group.tick(1)
        group.settle()
        #expect(group[3].isLeader && group.terms(3) == [1, 1, 1, 2])
    }

    @Test("3.10 A leadership transfer is aborted after an election timeout")
    func transferTimesOut() throws {
        var group = try TestGroup(3)
        group.elect(1)
        group.isolate(3)
        group[1].transferLeadership(to: id(3))
        group.settle()
        group.tick(1, 10)
        #expect(group[1].isLeader && group[1].transferee == .none)
        _ = try group[1].propose([[1]])
    }

    @Test("3.10 A leader does not transfer leadership to a learner, itself or a non-member")
    func transferRefused() throws {
        var group = try TestGroup(3, learners: [3])
        group.elect(1)
        for target in [1, 3, 8] as [UInt64] {
            group[1].transferLeadership(to: id(target))
            #expect(group[1].transferee == .none)
        }
    }

    // MARK: Membership changes

    @Test(
        "4.1 A replica with a large apply backlog does not campaign, because the membership may have changed"
    )
    func farBehind() throws {
        var group = try TestGroup(3, logs: [[1, 1, 1, 1], [1], [1]]) {
            // The limit allows two entries.
            $0.maxApplyingBytes = 2 * Entry.overheadBytes
        }
        try group[1].step(.from(2, .append, term: 1, index: 4, logTerm: 1, commit: 4))
        group[1].campaign()
        #expect(group[1].role == .follower)
        group.work(1)
        group[1].campaign()
        #expect(group[1].role == .candidate)
    }

    @Test("4.1 A second membership change is rejected until the first is applied")
    func oneAtATime() throws {
        var group = try TestGroup(3)
        group.elect(1)
        let first = ConfigurationChange([.init(.remove, id(3))])
        let assigned = try group[1].propose(first)
        #expect(throws: ProposeError.changeRefused(.unappliedChange(upTo: assigned.first))) {
            try group[1].propose(ConfigurationChange([.init(.remove, id(2))]))
        }
        group.settle()
        #expect(group[1].configuration.voters == [id(1), id(2)])
        _ = try group[1].propose(ConfigurationChange([.init(.remove, id(2))]))
    }

    @Test("4.1 A new leader proposes no change before it has applied its predecessors' entries")
    func newLeaderWaits() throws {
        var old = try TestGroup(3, logs: [[1, 1], [1, 1], [1, 1]])
        old[1].campaign()
        old.work(1)
        try old[1].step(.from(2, .voteResponse, term: 2))
        #expect(throws: ProposeError.changeRefused(.unappliedChange(upTo: LogIndex(2)))) {
            try old[1].propose(ConfigurationChange([.init(.remove, id(3))]))
        }
    }

    @Test("4.2.1 A learner receives the log but does not count towards the quorum")
    func learner() throws {
        var group = try TestGroup(3, learners: [3])
        group.elect(1)
        group.isolate(2)
        _ = try group[1].propose([[1]])
        group.settle()
        #expect(group.terms(3) == [1, 1] && group[1].commitIndex == LogIndex(1))
        group[3].campaign()
        #expect(group[3].role == .follower)
    }

    @Test("4.2.2 A leader that is removed leads until the change is committed, then steps down")
    func removedLeader() throws {
        var group = try TestGroup(3)
        group.elect(1)
        _ = try group[1].propose(ConfigurationChange([.init(.remove, id(1))]))
        group.settle()
        #expect(!group[1].isLeader && group[2].configuration.voters == [id(2), id(3)])
        group.tick(1, 100)
        #expect(group[1].role == .follower)
        group.elect(2)
        #expect(group[2].isLeader)
    }

    @Test("4.3 In a joint configuration both majorities must agree")
    func jointConsensus() throws {
        var group = try TestGroup(5)
        group.elect(1)
        // The voters change from 1...5 to 1...3.
        let change = ConfigurationChange(
            [.init(.remove, id(4)), .init(.remove, id(5))],
            transition: .explicit
        )
        _ = try group[1].propose(change)
        group.settle()
        #expect(group[1].configuration.isJoint)
        // Replicas 1, 4 and 5 are a majority of the old voters but not of the new voters.
        let cut: Set<ReplicaID> = [id(2), id(3)]
        group.passes = { !cut.contains($0.to) && !cut.contains($0.from) }
        let before = group[1].commitIndex
        _ = try group[1].propose([[1]])
        group.settle()
        #expect(group[1].commitIndex == before)
        group.heal()
        group.tick(1)
        group.settle()
        #expect(group[1].commitIndex == before.next)
        _ = try group[1].propose(.leaveJoint)
        group.settle()
        #expect(group[1].configuration == VoterConfiguration(voters: [id(1), id(2), id(3)]))
    }

    @Test("4.3 A joint configuration with auto-leave ends automatically")
    func autoLeave() throws {
        var group = try TestGroup(4, learners: [4])
        group.elect(1)
        let change = ConfigurationChange([.init(.remove, id(3)), .init(.addVoter, id(4))])
        _ = try group[1].propose(change)
        group.settle()
        for node in [1, 2, 4] {
            #expect(group[node].configuration.voters == [id(1), id(2), id(4)])
            #expect(!group[node].configuration.isJoint)
        }
    }

    /// The simulator found this case. A partition may receive no further proposal for months.
    @Test("A deferred auto-leave of a joint configuration completes without another proposal")
    func lateAutoLeave() throws {
        var group = try TestGroup(4, learners: [4])
        group.elect(1)
        _ = try group[1].propose(
            ConfigurationChange([.init(.remove, id(3)), .init(.addVoter, id(4))])
        )
        group[1].acceptsProposals = false
        group.settle()
        #expect(group[1].configuration.isJoint)
        group[1].acceptsProposals = true
        group.tick(1)
        group.settle()
        #expect(group[1].configuration == VoterConfiguration(voters: [id(1), id(2), id(4)]))
    }

    @Test("Applying a change that removes all voters fails and keeps the configuration")
    func invalidChange() throws {
        var group = try TestGroup(1)
        group.elect(1)
        #expect(throws: ChangeError.removesAllVoters) {
            try group[1].applyConfigurationChange(
                ConfigurationChange([.init(.remove, id(1))])
            )
        }
        #expect(group[1].configuration.voters == [id(1)])
    }

    // MARK: Snapshots

    /// Elects replica 1 and compacts its log up to entry 8 of 10 while replica 3 is isolated.
    private func leaveBehind(_ group: inout TestGroup) throws {
        group.elect(1)
        group.isolate(3)
        for value in 1...9 as ClosedRange<UInt8> { _ = try group[1].propose([[value]]) }
        group.settle()
        group[1].reader.newestSnapshot = SnapshotMetadata(
            index: LogIndex(8),
            term: Term(1),
            configuration: group[1].configuration
        )
        group[1].reader.compact(to: LogIndex(8))
    }

    @Test("5 A follower that is behind the compacted log receives a snapshot, then entries")
    func snapshot() throws {
        var group = try TestGroup(3)
        try leaveBehind(&group)
        group.heal()
        for _ in 0..<3 {
            group.tick(1)
            group.settle()
        }
        #expect(group[3].reader.base.index == LogIndex(8))
        #expect(group[3].appliedIndex == LogIndex(10))
        #expect(group[1].status().members[2].state == .replicate)
    }

    /// A regression test. If a snapshot consists of a single message, no transfer reports its loss,
    /// so the follower received nothing until the leader changed.
    @Test("5 A snapshot that was lost in transit is sent again")
    func lostSnapshot() throws {
        var group = try TestGroup(3) { $0.repeatsSnapshots = true }
        try leaveBehind(&group)
        group.passes = { $0.kind != .snapshot }
        for _ in 0..<3 {
            group.tick(1)
            group.settle()
        }
        #expect(group[1].status().members[2].state == .snapshot)
        group.heal()
        for _ in 0..<3 {
            group.tick(1)
            group.settle()
        }
        #expect(group[3].appliedIndex == LogIndex(10))
        #expect(group[1].status().members[2].state == .replicate)
    }

    @Test("5 A replica ignores a snapshot that is stale or does not list it as a member")
    func uselessSnapshot() throws {
        var group = try TestGroup(3, logs: [[1, 1, 1]])
        try group[1].step(.from(2, .append, term: 1, index: 3, logTerm: 1, commit: 3))
        group.work(1)
        for (index, members) in [(2, [1, 2, 3]), (9, [2, 3])] as [(UInt64, [UInt64])] {
            var message = Message.from(2, .snapshot, term: 1)
            message.snapshot = SnapshotMetadata(
                index: LogIndex(index),
                term: Term(1),
                configuration: VoterConfiguration(voters: members.map { id($0) })
            )
            try group[1].step(message)
            #expect(group[1].takeReady().snapshot == nil)
            #expect(group[1].commitIndex == LogIndex(3))
        }
    }

    @Test("5 A snapshot of entries that are already in the log only advances the commit index")
    func fastForward() throws {
        var group = try TestGroup(3, logs: [[1, 1, 1]])
        var message = Message.from(2, .snapshot, term: 1)
        message.snapshot = SnapshotMetadata(
            index: LogIndex(2),
            term: Term(1),
            configuration: VoterConfiguration(voters: TestGroup.ids(3))
        )
        try group[1].step(message)
        #expect(group[1].takeReady().snapshot == nil && group[1].commitIndex == LogIndex(2))
    }

    @Test("5 A failed snapshot is retried after a heartbeat")
    func failedSnapshot() throws {
        var group = try TestGroup(3)
        group.elect(1)
        group.isolate(3)
        _ = try group[1].propose([[1], [2], [3]])
        group.settle()
        group[1].reader.newestSnapshot = SnapshotMetadata(
            index: LogIndex(4),
            term: Term(1),
            configuration: group[1].configuration
        )
        group[1].reader.compact(to: LogIndex(4))
        group.passes = { $0.kind != .snapshot }
        for _ in 0..<4 {
            group.tick(1)
            group.settle()
        }
        #expect(group[1].status().members[2].state == .snapshot)
        group.heal()
        group[1].report(.snapshotFailed(id(3)))
        #expect(group[1].status().members[2].state == .probe)
        #expect(group[1].status().members[2].isPaused)
        for _ in 0..<3 {
            group.tick(1)
            group.settle()
        }
        #expect(group[1].status().members[2].state == .replicate)
        #expect(group[3].appliedIndex == group[1].appliedIndex)
    }

    // MARK: ReadIndex

    @Test("6.4 A read uses the commit index at its arrival, once a quorum confirms the leader")
    func readIndex() throws {
        var group = try TestGroup(3)
        group.elect(1)
        _ = try group[1].propose([[1]])
        group.settle()
        group[1].readIndex(token: 7)
        group[3].readIndex(token: 8)
        group.settle()
        #expect(group.reads[0] == [ReadState(token: 7, index: LogIndex(2))])
        #expect(group.reads[2] == [ReadState(token: 8, index: LogIndex(2))])
    }

    @Test("6.4 A former leader does not relay a read in the name of another replica")
    func readAtFormerLeader() throws {
        var group = try TestGroup(3)
        group.elect(1)
        group[3].readIndex(token: 7)
        let request = try #require(group.sent(by: 3).first)
        group[1].transferLeadership(to: id(2))
        group.settle()
        #expect(group[1].leader == id(2))
        group.deliver(request)
        group.settle()
        #expect(group.reads[2].isEmpty)
    }

    @Test("6.4 An isolated leader serves no reads")
    func readCutOff() throws {
        var group = try TestGroup(3) { $0.checkQuorum = true }
        group.elect(1)
        group.isolate(1)
        group[1].readIndex(token: 7)
        group.settle()
        #expect(group.reads[0].isEmpty)
        group.tick(1, 25)
        group.settle()
        #expect(group.reads[0].isEmpty && group.droppedReads[0] == [7])
    }

    @Test("6.4 A duplicated heartbeat response does not confirm a later read")
    func repeatedResponse() throws {
        var group = try TestGroup(3)
        group.elect(1)
        group[1].readIndex(token: 1)
        let heartbeat = group.sent(by: 1)[0]
        var response = Message.from(2, .heartbeatResponse, term: 1)
        response.context = heartbeat.context
        try group[1].step(response)
        group.work(1)
        #expect(group.reads[0].map(\.token) == [1])
        group[1].readIndex(token: 1)
        group.work(1)
        try group[1].step(response)
        group.work(1)
        // The later read has the same token, but the old response must not confirm it.
        #expect(group.reads[0].map(\.token) == [1])
    }
}
