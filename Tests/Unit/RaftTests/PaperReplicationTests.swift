import Primitives
import Raft
import RaftTestSupport
import Testing

/// Tests of the Raft dissertation's claims about log replication and safety. A title begins with
/// the section number.
@Suite("Dissertation 3.5, 3.6: replication and safety")
struct PaperReplicationTests {
    @Test("3.5 A leader appends a proposal and sends it to all others")
    func appends() throws {
        var group = try TestGroup(3)
        group.elect(1)
        let assigned = try group[1].propose([[9]])
        #expect(assigned == Assigned(term: Term(1), first: LogIndex(2)))
        let sent = group.sent(by: 1)
        #expect(sent.map(\.to) == [ReplicaID(2), ReplicaID(3)])
        for message in sent {
            #expect(message.kind == .append && message.index == LogIndex(1))
            #expect(message.entries.map(\.payload) == [[9]])
        }
    }

    @Test(
        "10.2 Batched proposals reach each follower in one message and receive one response"
    )
    func batches() throws {
        var group = try TestGroup(3) { $0.batchesAppends = true }
        group.elect(1)
        for value in 1...3 as ClosedRange<UInt8> { _ = try group[1].propose([[value]]) }
        let sent = group.sent(by: 1)
        #expect(sent.map(\.to) == [ReplicaID(2), ReplicaID(3)])
        #expect(sent.allSatisfy { $0.entries.map(\.payload) == [[1], [2], [3]] })
        // Two appends reach the follower before it processes its next `Ready`.
        _ = try group[1].propose([[4]])
        for message in sent + group.sent(by: 1) where message.to == ReplicaID(2) {
            try group[2].step(message)
        }
        let responses = group.sent(by: 2)
        #expect(responses.map(\.index) == [LogIndex(5)])
        // The resulting commit index is sent with the entries that were proposed meanwhile.
        try group[1].step(responses[0])
        _ = try group[1].propose([[5]])
        let next = group.sent(by: 1)
        #expect(next.map(\.commit) == [LogIndex(5), LogIndex(5)])
        #expect(next.map(\.entries.count) == [1, 1])
        // The commit index is also sent when there are no new entries.
        try group[1].step(.from(2, .appendResponse, term: 1, index: 6))
        #expect(group.sent(by: 1).map(\.commit) == [LogIndex(6), LogIndex(6)])
        #expect(group.sent(by: 1).isEmpty)
    }

    @Test("A lagging follower receives stored entries only within the catch-up budget")
    func catchUp() throws {
        var group = try TestGroup(3) { $0.batchesAppends = true }
        group.elect(1)
        group.isolate(3)
        for value in 1...9 as ClosedRange<UInt8> {
            _ = try group[1].propose([[UInt8](repeating: value, count: 100)])
            group.settle()
        }
        group[1].allowCatchUp(bytes: 0)
        var missed = Message.from(3, .appendResponse, term: 1, index: 10)
        (missed.rejects, missed.rejectHint, missed.logTerm) = (true, LogIndex(1), Term(1))
        try group[1].step(missed)
        #expect(group.sent(by: 1).isEmpty)
        #expect(group[1].hasPendingCatchUp && !group[1].hasReady)
        // The other follower continues to receive new entries meanwhile.
        _ = try group[1].propose([[10]])
        #expect(group.sent(by: 1).map(\.to) == [ReplicaID(2)])

        var received: [UInt64] = []
        while received.last != 11 {
            group[1].allowCatchUp(bytes: 350)
            let sent = group.sent(by: 1)
            let indexes = sent.flatMap(\.entries).map(\.index.raw)
            #expect(sent.allSatisfy { $0.to == ReplicaID(3) })
            try #require((1...4).contains(indexes.count))
            received += indexes
            try group[1].step(.from(3, .appendResponse, term: 1, index: indexes.last ?? 0))
        }
        #expect(received == Array(2...11))
    }

    @Test(
        "3.5 An entry commits when a majority has it and not before",
        arguments: [(1, 0, true), (3, 0, false), (3, 1, true), (5, 1, false), (5, 2, true)]
    )
    func commitsByMajority(size: Int, acknowledgements: Int, commits: Bool) throws {
        var group = try TestGroup(size)
        group.elect(1)
        _ = try group[1].propose([[9]])
        group.work(1)
        for peer in 0..<acknowledgements {
            try group[1].step(.from(peer + 2, .appendResponse, term: 1, index: 2))
        }
        #expect((group[1].commitIndex == LogIndex(2)) == commits)
    }

    @Test("3.5 Committed entries are applied once, in order, on every replica")
    func applies() throws {
        var group = try TestGroup(3)
        group.elect(1)
        for value in 1...5 as ClosedRange<UInt8> { _ = try group[1].propose([[value]]) }
        group.settle()
        for id in 1...3 {
            #expect(group.applied[id - 1].map(\.payload) == [[], [1], [2], [3], [4], [5]])
        }
    }

    @Test("3.5 A follower advances its commit index only as far as its log is known to match")
    func followerCommits() throws {
        var group = try TestGroup(3, logs: [[1, 1, 1]])
        try group[1].step(.from(2, .append, term: 2, index: 2, logTerm: 1, commit: 3))
        // The logs match up to index 2; the follower's third entry may differ from the leader's.
        #expect(group[1].commitIndex == LogIndex(2))
    }

    @Test(
        "3.5 A follower rejects an append whose previous entry does not match, and returns a hint"
    )
    func consistencyCheck() throws {
        var group = try TestGroup(3, logs: [[1, 1, 2]])
        try group[1].step(.from(2, .append, term: 3, index: 5, logTerm: 3))
        try group[1].step(.from(2, .append, term: 3, index: 3, logTerm: 1))
        let responses = group.sent(by: 1).filter { $0.kind == .appendResponse }
        #expect(responses.map(\.rejects) == [true, true])
        #expect(responses.map(\.rejectHint) == [LogIndex(3), LogIndex(2)])
        #expect(responses.map(\.logTerm) == [Term(2), Term(1)])
    }

    @Test(
        "3.5 Figure 3.6: a new leader makes every follower's log equal to its own",
        arguments: [
            [1, 1, 1, 4, 4, 5, 5, 6, 6],
            [1, 1, 1, 4],
            [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
            [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
            [1, 1, 1, 4, 4, 4, 4],
            [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
        ] as [[UInt64]]
    )
    func figure6(follower: [UInt64]) throws {
        let leader: [UInt64] = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6]
        // The third replica's vote elects replica 1 regardless of the second replica's log.
        var group = try TestGroup(3, logs: [leader, follower, []])
        for _ in 0..<3 where !group[1].isLeader { group.elect(1) }
        #expect(group[1].isLeader)
        group.settle()
        #expect(group.terms(2) == group.terms(1) && group.terms(3) == group.terms(1))
        #expect(group.terms(1) == leader + [group[1].term.raw])
    }

    @Test("3.5 A follower truncates conflicting entries and keeps matching entries")
    func conflict() throws {
        var group = try TestGroup(3, logs: [[1, 2, 2, 2]])
        try group[1].step(.from(2, .append, term: 3, index: 1, logTerm: 1, entries: [2]))
        group.work(1)
        #expect(group.terms(1) == [1, 2, 2, 2])
        try group[1].step(.from(2, .append, term: 3, index: 1, logTerm: 1, entries: [2, 3]))
        group.work(1)
        #expect(group.terms(1) == [1, 2, 3])
    }

    @Test(
        "3.5 An append below the commit index replaces nothing, and the response has the commit index"
    )
    func committedStays() throws {
        var group = try TestGroup(3, logs: [[1, 1]])
        try group[1].step(.from(2, .append, term: 1, index: 2, logTerm: 1, commit: 2))
        group.work(1)
        group.network = []
        try group[1].step(.from(3, .append, term: 2, entries: [1]))
        #expect(group.sent(by: 1).map(\.index) == [LogIndex(2)])
        #expect(group.terms(1) == [1, 1])
    }

    @Test("An append with an index gap or decreasing terms is rejected entirely")
    func malformed() throws {
        var group = try TestGroup(3)
        var message = Message.from(2, .append, term: 3, entries: [1, 2, 3])
        message.entries.remove(at: 1)
        #expect(throws: StepError.malformed(.append)) { try group[1].step(message) }
        let falling = Message.from(2, .append, term: 3, entries: [3, 2])
        #expect(throws: StepError.malformed(.append)) { try group[1].step(falling) }
        #expect(group[1].last == .zero)
    }

    @Test("3.6.1 A candidate whose log is behind receives no votes")
    func upToDate() throws {
        let cases: [(own: [UInt64], term: UInt64, index: UInt64, granted: Bool)] = [
            ([1], 1, 1, true), ([1], 1, 2, true), ([1, 1], 1, 1, false),
            ([1], 2, 1, true), ([1], 2, 2, true), ([1, 1], 2, 1, true),
            ([2], 1, 1, false), ([2], 1, 2, false), ([2, 2], 1, 1, false),
        ]
        for (own, term, index, granted) in cases {
            var group = try TestGroup(2, logs: [own])
            try group[1].step(.from(2, .vote, term: 3, index: index, logTerm: term))
            #expect(group.sent(by: 1).map(\.rejects) == [!granted], "\(own) \(term)/\(index)")
        }
    }

    @Test("3.6.2 Only entries of the leader's own term commit by counting replicas")
    func ownTermOnly() throws {
        var group = try TestGroup(3, logs: [[1, 2]])
        group[1].campaign()
        group.work(1)
        try group[1].step(.from(2, .voteResponse, term: 3))
        group.work(1)
        for index in [1, 2] as [UInt64] {
            try group[1].step(.from(2, .appendResponse, term: 3, index: index))
            #expect(group[1].commitIndex == .zero)
        }
        try group[1].step(.from(2, .appendResponse, term: 3, index: 3))
        #expect(group[1].commitIndex == LogIndex(3))
    }

    @Test("3.8 Neither a follower nor the leader acknowledges an entry before it is durable")
    func durability() throws {
        var group = try TestGroup(1)
        group.elect(1)
        _ = try group[1].propose([[9]])
        let ready = group[1].takeReady()
        let task = try #require(ready.append)
        #expect(group[1].commitIndex == LogIndex(1))
        group[1].reader.write(task)
        group[1].appended(task.acknowledgement)
        #expect(group[1].commitIndex == LogIndex(2))

        var follower = try TestGroup(3)
        try follower[1].step(.from(2, .append, term: 1, entries: [1]))
        let followerReady = follower[1].takeReady()
        #expect(followerReady.messages.isEmpty)
        #expect(followerReady.append?.responses.map(\.kind) == [.appendResponse])
        #expect(followerReady.append?.mustSync == true)
    }

    @Test("3.8 A committed entry is not applied before it is durable locally")
    func appliesDurableOnly() throws {
        var group = try TestGroup(3)
        try group[1].step(.from(2, .append, term: 1, commit: 1, entries: [1]))
        let ready = group[1].takeReady()
        #expect(group[1].commitIndex == LogIndex(1) && ready.apply == nil)
        let task = try #require(ready.append)
        group[1].reader.write(task)
        group[1].appended(task.acknowledgement)
        #expect(group[1].takeReady().apply?.entries.count == 1)
    }

    @Test("A heartbeat with a commit index beyond the end of the log reports lost entries")
    func lostLog() throws {
        var group = try TestGroup(3)
        #expect(throws: StepError.logLost(commit: LogIndex(7), lastIndex: .zero)) {
            try group[1].step(.from(2, .heartbeat, term: 1, commit: 7))
        }
    }

    @Test("A response from a replica outside the group is rejected")
    func unknownPeer() throws {
        var group = try TestGroup(3)
        group.elect(1)
        #expect(throws: StepError.unknownPeer(ReplicaID(9))) {
            try group[1].step(.from(9, .appendResponse, term: 1, index: 1))
        }
    }
}
