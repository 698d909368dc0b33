import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// Tests of how a node validates the clocks of other nodes and guarantees its own clock floor.
@Suite("Hybrid clocks between nodes")
struct ClockTests {
    @Test("A remote clock more than 500 ms ahead of local time is rejected")
    func rule() {
        let clock = HybridClock(last: HybridTimestamp(milliseconds: 1_000))
        func admits(_ milliseconds: UInt64, at wall: WallTime) -> Bool {
            clock.admits(HybridTimestamp(milliseconds: milliseconds), now: wall)
        }
        #expect(admits(1_500, at: 1_000) && !admits(1_501, at: 1_000))
        #expect(admits(10, at: 1_000), "behind is no harm")
        // After local time is set back, clocks level with this one are still accepted and advance
        // by their counter.
        #expect(admits(1_000, at: 100) && admits(1_001, at: 100) && !admits(1_002, at: 100))
    }

    @Test("A new leader timestamps entries above every clock floor that its voters sent")
    func handedFloors() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        let floor = HybridTimestamp(world.wall.adding(milliseconds: 400))
        #expect(try world.campaign(floor: floor) == [])
        #expect(world.replica?.isReady == true)
        _ = try world.run([SchedulerFixture.receipt(1, token: 1)])
        _ = try world.sync()
        #expect(try world.tail.clock > floor)
    }

    @Test("A vote from a node whose clock is far ahead is ignored and the node is reported")
    func floorAhead() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        let floor = HybridTimestamp(world.wall.adding(milliseconds: 5_000))
        let refused = try world.campaign(floor: floor)
        #expect(world.replica?.raft.isLeader == false)
        #expect(Set(refused.map(\.replica)) == [ReplicaID(2), ReplicaID(3)])
        #expect(refused.allSatisfy { (4_900...5_000).contains($0.aheadMilliseconds) })
    }

    @Test("Entries from a leader whose clock is far ahead are rejected until local time catches up")
    func recordsAhead() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: Term(1))
        let payload = EntryEnvelope.encode(
            clock: HybridTimestamp(world.wall.adding(milliseconds: 2_000)),
            body: EntryBody.encode([])
        )
        (append.logTerm, append.index) = (Term(1), LogIndex(1))
        append.entries = [
            Entry(term: Term(1), index: LogIndex(2), payload: payload),
            // An entry without a payload has the clock of the preceding entry.
            Entry(term: Term(1), index: LogIndex(3)),
        ]
        let refused = try world.run([.message(SchedulerFixture.partition, append)])
        #expect(refused.refusedClocks.map(\.replica) == [ReplicaID(2)])
        #expect(refused.log == nil && refused.messages.isEmpty)
        world.wall = world.wall.adding(milliseconds: 1_500)
        let taken = try world.run([.message(SchedulerFixture.partition, append)])
        #expect(taken.refusedClocks.isEmpty && taken.log?.entries == 2)
    }

    @Test(
        "After the clocks of all nodes are set back, entries timestamped above the old time are accepted"
    )
    func timeOfAllSetBack() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        _ = try world.run()
        // This timestamp comes from a client that has seen the newest entry of another partition.
        // This partition has been idle for a long time, so its own clock has not reached that time.
        let append = try world.append(HybridTimestamp(world.wall.adding(milliseconds: 100)))
        world.wall = world.wall.subtracting(milliseconds: 3_600_000)
        let output = try world.run([.message(SchedulerFixture.partition, append)])
        #expect(output.refusedClocks.isEmpty && output.log?.entries == 1)
    }

    @Test("A committed entry is accepted however far ahead its clock is")
    func committedAhead() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        var append = try world.append(HybridTimestamp(world.wall.adding(milliseconds: 3_600_000)))
        let refused = try world.run([.message(SchedulerFixture.partition, append)])
        #expect(refused.refusedClocks.map(\.replica) == [ReplicaID(2)] && refused.log == nil)
        append.commit = try #require(append.entries.last).index
        let taken = try world.run([.message(SchedulerFixture.partition, append)])
        #expect(taken.refusedClocks.isEmpty && taken.log?.entries == 1)
    }

    @Test(
        "A granted vote carries the node's durable clock floor, which is never ahead of local time"
    )
    func votes() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        func vote(in term: UInt64) throws -> HybridTimestamp? {
            var ask = Message(.vote, from: ReplicaID(2), to: ReplicaID(1), term: Term(term))
            (ask.logTerm, ask.index) = (Term(1), LogIndex(1))
            let asked = try world.run([.message(SchedulerFixture.partition, ask)])
            #expect(!asked.messages.contains { $0.1.kind == .voteResponse })
            let answers = try world.sync().messages.map(\.1).filter { $0.kind == .voteResponse }
            #expect(answers.map(\.rejects) == [false])
            return answers.first?.clock
        }
        // For the first ticks after a start, the clock floor shows other nodes how old this node's
        // disks are.
        _ = try world.run(
            Array(repeating: .tick, count: Int(SchedulerSettings().rollbackCheckTicks))
        )
        let first = try vote(in: 5)
        let stored = try ClockFloor.stored(in: world.memory.log)
        #expect(first == stored)
        #expect(stored > .zero && stored.wallTime <= world.wall)
        // The clock floor is updated at most once a second, regardless of the number of writes.
        #expect(try vote(in: 6) == stored)
        world.wall = world.wall.adding(milliseconds: 1_000)
        let later = try vote(in: 7)
        #expect(try ClockFloor.stored(in: world.memory.log) == later)
        #expect(try #require(later) > stored)
    }

    @Test("A command is timestamped after its causal dependency even if local time went back")
    func commands() throws {
        var world = try SchedulerFixture()
        let seen = HybridTimestamp(world.wall.adding(milliseconds: 60_000), counter: 7)
        guard
            case .receipts(let partition, let set, _, let token) = SchedulerFixture.receipt(
                1,
                token: 1
            )
        else {
            Issue.record("receipts are put in otherwise")
            return
        }
        let output = try world.run([.receipts(partition, set, after: seen, token: token)])
        #expect(output.clock > seen, "the output carries a later clock")
        _ = try world.sync()
        #expect(try world.tail.clock > seen)
    }

    @Test(
        "A node whose clock was set back timestamps entries after the latest entry of any partition"
    )
    func timeSetBack() async throws {
        let memory = MemoryNode()
        var node = try memory.start()
        let home = node.map.partition(of: "@alice:test.example")
        let other = try #require(node.map.all.first { $0 != home })
        node.stop()
        // Give one partition a last entry that is timestamped an hour in the future.
        var log = try MessageLog.recover(other, from: memory.log, watermark: nil).log
        let later = HybridTimestamp(milliseconds: log.tail.clock.milliseconds + 3_600_000)
        var batch = WriteBatch()
        let record = LogEntry(
            term: log.lastTerm,
            index: log.lastIndex.next,
            clock: later,
            body: EntryBody.encode([])
        )
        try log.append([record], into: &batch)
        try memory.log.write(batch, sync: true)

        node = try memory.start()
        _ = try await node.createAccount("@alice:test.example")
        node.stop()
        let tail = try MessageLog.recover(home, from: memory.log, watermark: nil).log.tail
        #expect(tail.clock > later)
    }
}

extension SchedulerFixture {
    var tail: LogTail {
        get throws {
            try MessageLog.recover(Self.partition, from: memory.log, watermark: nil).log.tail
        }
    }

    /// Returns an append message from another leader with one entry that follows the stored log.
    func append(_ clock: HybridTimestamp) throws -> Message {
        let tail = try tail
        let term = Term(tail.term.raw + 1)
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: term)
        (append.logTerm, append.index) = (tail.term, tail.index)
        let payload = EntryEnvelope.encode(
            clock: clock,
            body: EntryBody.encode([])
        )
        append.entries = [Entry(term: term, index: tail.index.next, payload: payload)]
        return append
    }
}
