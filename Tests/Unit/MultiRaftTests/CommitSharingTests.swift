import Homeserver
import Partitions
import Primitives
import Raft
import Testing

/// Counts the `fsync` calls of writes that may wait.
@Suite("Writes that share commits")
struct CommitSharingTests {
    private var world: SchedulerFixture
    private var lastToken: UInt64 = 0
    private var syncs = 0
    private var succeeded: Set<UInt64> = []

    init() throws { world = try SchedulerFixture() }

    private mutating func input(_ action: Command.Action) -> SchedulerInput {
        lastToken += 1
        let command = Command(
            id: CommandID(high: 7, low: lastToken),
            resultLifetime: 0,
            action: action
        )
        return .command(SchedulerFixture.partition, command, token: lastToken)
    }

    private mutating func acknowledgement() -> SchedulerInput {
        input(.acknowledgeOutbox(AcknowledgeOutbox(target: .control, upTo: 1)))
    }

    /// Runs one iteration and completes its writes.
    private mutating func run(_ input: SchedulerInput) throws {
        #expect(try world.run([input]).succeeded.isEmpty, "nothing is durable yet")
        while !world.unwritten.isEmpty {
            syncs += 1
            succeeded.formUnion(try world.sync().succeeded)
        }
    }

    @Test("A write is not held on an idle node, or at two writes per second")
    mutating func rare() throws {
        for _ in 0..<30 {
            try run(acknowledgement())
            #expect(succeeded.contains(lastToken))
            for _ in 0..<5 { try run(.tick) }
        }
    }

    @Test("Fifty writes per second need one fsync every 300 ms")
    mutating func frequent() throws {
        for _ in 0..<60 {
            for _ in 0..<5 { try run(acknowledgement()) }
            try run(.tick)
        }
        for _ in 0..<3 { try run(.tick) }
        #expect(succeeded.count == 300)
        #expect(syncs <= 30, "up to ten before the first wait, and 20 waits")
    }

    @Test("Held commands and receipts share the fsync of a write that cannot wait")
    mutating func joining() throws {
        for _ in 0..<20 { try run(acknowledgement()) }
        try run(SchedulerFixture.receipt(1, token: 100))
        #expect(syncs == 8 && succeeded.count == 8)
        try run(input(.sweepRows(SweepRows())))
        #expect(syncs == 9 && succeeded.count == 22)
    }

    @Test("A client that awaits each response is rarely held")
    mutating func sequential() throws {
        var waitedTicks = 0
        for number in 1...1_000 {
            try run(acknowledgement())
            while !succeeded.contains(lastToken), waitedTicks < 100 {
                try run(.tick)
                waitedTicks += 1
            }
            // A request takes 10 ms.
            if number.isMultiple(of: 10) { try run(.tick) }
        }
        #expect(waitedTicks <= 12, "the requests themselves take 100 ticks")
    }

    @Test("Held commands fail without an effect when leadership is lost")
    mutating func formerLeader() throws {
        world = try SchedulerFixture(voters: [1, 2, 3])
        try world.lead()
        for _ in 0..<10 { _ = try world.run([acknowledgement()]) }
        let term = try #require(world.replica?.raft.term)
        let heartbeat = Message(.heartbeat, from: ReplicaID(2), to: ReplicaID(1), term: term.next)
        let output = try world.run([.message(SchedulerFixture.partition, heartbeat)])
        let refused = output.responses.compactMap { response -> UInt64? in
            guard case .command(let token, .unavailable) = response else { return nil }
            return token
        }
        #expect(output.unknown == Array(1...8) && refused == [9, 10])
    }
}
