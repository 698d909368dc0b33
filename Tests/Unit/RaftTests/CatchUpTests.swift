import Primitives
import Raft
import RaftTestSupport
import Testing

/// Tests of catch-up reads, which load stored entries for a lagging follower without blocking the
/// leader.
@Suite("Catch-up reads for a lagging follower")
struct CatchUpTests {
    private var group: TestGroup

    /// Creates a group in which replica 3 has only the first of ten entries and has just rejected
    /// an append.
    init() throws {
        group = try TestGroup(3) {
            $0.batchesAppends = true
            $0.catchUpReadBytes = 400
        }
        group.elect(1)
        group.isolate(3)
        for value in 1...9 as ClosedRange<UInt8> {
            _ = try group[1].propose([[UInt8](repeating: value, count: 100)])
            group.settle()
        }
        group.heal()
        group.readsAtOnce = false
        var missed = Message.from(3, .appendResponse, term: 1, index: 10)
        (missed.rejects, missed.rejectHint, missed.logTerm) = (true, LogIndex(1), Term(1))
        try group[1].step(missed)
        #expect(group.sent(by: 1).isEmpty)
    }

    private mutating func takeOne() throws -> (CatchUp, found: NextEntries?) {
        try #require(group.catchUps.count == 1)
        let catchUp = group.catchUps.removeFirst()
        return (catchUp, catchUp.read(from: group[1].reader))
    }

    @Test(
        "A follower catches up with one read in flight at a time, even while new entries are proposed"
    )
    mutating func oneAtATime() throws {
        var reads = 0
        while !group.catchUps.isEmpty, reads < 20 {
            if reads < 3 { _ = try group[1].propose([[0]]) }
            group.settle()
            #expect(group[1].commitIndex == group[1].last.index)
            let (catchUp, found) = try takeOne()
            group[1].send(found, for: catchUp)
            group.settle()
            reads += 1
        }
        #expect((3..<20).contains(reads))
        #expect(group[3].reader.stored == group[1].reader.stored)
    }

    @Test("Entries read in an earlier term are not sent, because the log may have changed since")
    mutating func otherTerm() throws {
        let (old, found) = try takeOne()
        group.elect(2)
        group.elect(1)
        try #require(group[1].isLeader)
        group.catchUps.removeAll { $0.range.lowerBound != old.range.lowerBound }
        // The leader of the new term is waiting for a read of the same entries.
        try #require(!group.catchUps.isEmpty)
        group[1].send(found, for: old)
        #expect(group.sent(by: 1).isEmpty)
    }

    @Test("If the follower advances during a read, the leader reads again from the new position")
    mutating func further() throws {
        let (catchUp, found) = try takeOne()
        try group[1].step(.from(3, .appendResponse, term: 1, index: 3))
        group[1].send(found, for: catchUp)
        #expect(group.sent(by: 1).isEmpty)
        #expect(group.catchUps.map(\.range.lowerBound) == [LogIndex(4)])
    }

    @Test("A corrupt entry is reported, is not read repeatedly, and is sent once it is repaired")
    mutating func corruptEntry() throws {
        group[1].reader.faults = [LogIndex(3)]
        let (catchUp, found) = try takeOne()
        #expect(found == nil)
        group[1].send(found, for: catchUp)
        #expect(group.sent(by: 1).isEmpty && group.catchUps.isEmpty)
        #expect(group[1].missedAt == LogIndex(3))

        group[1].reader.faults = []
        group[1].repaired()
        group.readsAtOnce = true
        group.tick(1)
        group.settle()
        #expect(group[3].reader.stored == group[1].reader.stored)
    }
}
