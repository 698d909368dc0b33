import Homeserver
import MatrixModel
import Partitions
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests the timers of delayed events, alone and in a cluster.
@Suite("Timers of delayed events")
struct DelayTimerTests {
    private static let user: UserID = "@alice:t.example"
    private let id = DelayedEventID(userID: user, number: 1)

    private func reading(_ tick: UInt64, jump: UInt64 = 0) -> ClockReading {
        ClockReading(wallTime: WallTime(milliseconds: tick * 100 + jump), tick: tick, entropy: [])
    }

    private func timers(_ delay: UInt64) -> DelayTimers {
        var timers = DelayTimers(at: 0)
        timers.set(id, DelayTiming(delayMilliseconds: delay, runningSince: .zero), at: 0)
        return timers
    }

    /// Returns the ticks at which `takeDue` returns an event.
    private func firings(
        _ timers: inout DelayTimers,
        _ ticks: ClosedRange<UInt64>,
        jump: UInt64 = 0
    ) -> [UInt64] {
        ticks.filter { !timers.takeDue(reading($0, jump: jump)).isEmpty }
    }

    @Test("A short delay ends after whole ticks, whatever the wall clock shows, and is retried")
    func short() {
        var timers = timers(750)
        let ticks = firings(&timers, 1...20, jump: 3_600_000)
        #expect(ticks == [9, 19])
    }

    @Test("A restart postpones an event even after it was found to be due")
    func restart() {
        var timers = timers(800)
        var ticks = firings(&timers, 1...5)
        timers.restart(id, at: 5)
        // The timer waits for the delay of 8 ticks and the grace period of 20 ticks.
        ticks += firings(&timers, 6...34)
        timers.restart(id, at: 34)
        #expect(!timers.isDue(id, reading(62)))
        ticks += firings(&timers, 35...65)
        #expect(ticks == [34, 63])
    }

    @Test("A long delay ends at its recorded time, and a jump of the clock is noticed in a minute")
    func long() {
        var steady = timers(90_000)
        var jumped = timers(3_600_000)
        let onTime = firings(&steady, 1...905)
        let afterJump = firings(&jumped, 1...1) + firings(&jumped, 2...605, jump: 3_600_000)
        #expect(onTime == [900])
        #expect(afterJump == [601])
    }

    @Test("A removed timer is never due")
    func removed() {
        var timers = timers(100)
        timers.set(id, nil, at: 0)
        let ticks = firings(&timers, 1...30)
        #expect(ticks.isEmpty)
        #expect(!timers.isDue(id, reading(30)))
    }

    @Test("Overdue events are returned in bounded batches, in the order of their ends")
    func batches() {
        var timers = DelayTimers(at: 0)
        let numbers: [UInt64] = Array(0..<100)
        for number in numbers.reversed() {
            let timing = DelayTiming(delayMilliseconds: 70_000 + number, runningSince: .zero)
            timers.set(DelayedEventID(userID: Self.user, number: number), timing, at: 0)
        }
        let first = timers.takeDue(reading(1, jump: 80_000))
        let second = timers.takeDue(reading(2, jump: 80_000))
        #expect(first.count == DelayTimers.batchMax)
        #expect((first + second).map(\.number) == numbers)
    }

    /// A cluster with one event that has a delay of one second.
    private struct World {
        var cluster: TestCluster
        let home: PartitionID
        var id = DelayedEventID(userID: user, number: 0)
        private var commands: UInt64 = 0

        init() throws {
            cluster = try TestCluster(seed: 1)
            home = cluster.map.partition(of: user)
            try cluster.run { try $0.isSettled() }
            let account = CreateAccount(
                userID: user,
                passwordHash: "$hash",
                isAdministrator: false,
                device: nil
            )
            _ = try perform(.createAccount(account), at: leader())
            try cluster.run { try $0.isSettled() }
            let keyID = try #require(try rows.account(user)).keyID
            let send = SendEvent(
                roomID: "!room:t.example",
                sender: user,
                senderKeyID: keyID,
                draft: EventIntent(type: "call", content: Array("{}".utf8))
            )
            let schedule = ScheduleDelayedEvent(
                DelayedEvent(send),
                roomKeyID: keyID,
                delayMilliseconds: 1_000
            )
            _ = try perform(.scheduleDelayedEvent(schedule), at: leader())
            try cluster.run { try $0.isSettled() }
            id = try #require(try rows.delayedEvents(of: user).first).id
        }

        var rows: StateReader { cluster.rows(of: NodeID(1)).reader(home) }
        var now: UInt64 { cluster.members[0].milliseconds }

        mutating func leader() throws -> NodeID {
            let found = cluster.leader(of: home)
            return try #require(found)
        }

        mutating func perform(_ action: Command.Action, at node: NodeID) throws -> Bool {
            commands += 1
            let command = Command(
                id: CommandID(high: 9, low: commands),
                resultLifetime: Command.generatedIDLifetime,
                action: action
            )
            let token = cluster.submit(command, to: home, at: node)
            try cluster.run { $0.outcomes[token] != nil }
            guard case .completed = cluster.outcomes[token]?.first else { return false }
            return true
        }

        /// Returns whether a restart is acknowledged.
        mutating func restart(at node: NodeID) throws -> Bool {
            try perform(.restartDelayedEvent(RestartDelayedEvent(id)), at: node)
        }

        /// Runs until the event has fired, and returns the time.
        mutating func awaitFiring() throws -> UInt64 {
            while try !rows.delayedEvents(of: user).isEmpty, now < Self.end { try cluster.round() }
            return now
        }

        private static let end: UInt64 = 1_700_000_600_000
    }

    @Test("Restarts on any node postpone an event without a log entry")
    func heartbeats() throws {
        var world = try World()
        let applied = try world.rows.applied?.index
        var last = world.now
        for number in 0..<12 as Range<UInt32> {
            last = world.now
            let isAcknowledged = try world.restart(at: NodeID(number % 3 + 1))
            #expect(isAcknowledged)
            for _ in 0..<12 { try world.cluster.round() }
        }
        #expect(try world.rows.applied?.index == applied)
        let fired = try world.awaitFiring()
        #expect(3_000...4_000 ~= fired - last)
        let isAcknowledged = try world.restart(at: NodeID(1))
        #expect(!isAcknowledged)
    }

    @Test("A new leader starts the full delay again")
    func newLeader() throws {
        var world = try World()
        let first = try world.leader()
        _ = try world.restart(at: first)
        for _ in 0..<20 { try world.cluster.round() }
        let (home, next, moved) = (world.home, NodeID(first.raw % 3 + 1), world.now)
        world.cluster.moveLeader(of: home, to: next)
        try world.cluster.run { $0.leader(of: home) == next }
        let fired = try world.awaitFiring()
        #expect(1_000...3_000 ~= fired - moved)
    }

    @Test("A leader that is cut off from its followers acknowledges no restart")
    func isolatedLeader() throws {
        var world = try World()
        let leader = try world.leader()
        world.cluster.network.lost = 100
        let isAcknowledged = try world.restart(at: leader)
        #expect(!isAcknowledged)
    }
}
