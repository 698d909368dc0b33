import Homeserver
import MatrixModel
import Partitions
import Primitives
import Projections
import Testing

/// Tests that room creation is atomic across partitions, wherever the power fails.
@Suite("Room creation during power failures")
struct RoomCreationTests {
    /// Returns the disks of a settled node with two accounts.
    private func disks(_ seed: UInt64) throws -> Disks {
        let disks = Disks()
        var host = try TestScheduler(disks, seed: seed)
        try RoomCreation.account(RoomCreation.alice, on: &host)
        try RoomCreation.account(RoomCreation.bob, on: &host)
        try host.settle()
        return disks
    }

    /// The progress of the client through the room creation flow.
    private struct Progress {
        var isReserved = false
        var room: RoomID?
        var isFinished = false
    }

    private func runFlow(
        _ flow: RoomCreation,
        on host: inout TestScheduler,
        _ progress: inout Progress
    ) throws {
        if !progress.isReserved {
            let outcome = try host.perform(
                flow.reserve,
                in: host.map.partition(of: RoomCreation.alias)
            )
            guard case .completed(.done, _) = outcome else {
                Issue.record("no alias: \(outcome)")
                return
            }
            progress.isReserved = true
        }
        let outcome = try host.perform(flow.create, in: flow.partition)
        guard case .completed(.room(let room), _) = outcome else {
            Issue.record("no room: \(outcome)")
            return
        }
        if let before = progress.room { #expect(room == before, "the same command, the same room") }
        progress.room = room
        try host.settle()
        progress.isFinished = true
    }

    /// Checks that every event and every outbox message is in the logs exactly once.
    private func checkOnce(_ host: TestScheduler) throws {
        let facts = try host.recorded()
        var events = 0
        var received: [String: Int] = [:]
        var membershipChanges = 0
        for (partition, fact) in facts {
            switch fact {
            case .eventAppended: events += 1
            case .membershipChanged: membershipChanges += 1
            case .outboxReceived(let fact):
                received["\(fact.source) \(fact.sequence) at \(partition)", default: 0] += 1
            default: break
            }
        }
        #expect(events == RoomCreation.types.count)
        #expect(membershipChanges == 2)
        #expect(received.filter { $0.value > 1 }.keys.sorted() == [])
    }

    @Test(
        "After a power failure at any step, a room is complete or absent, and a retry creates it once",
        arguments: [RoomVersion.v11, .v12],
        // Flush after every write of rows, after some writes, and almost never.
        [UInt64(1), 2, 5, 1_000]
    )
    func cuts(version: RoomVersion, flushOneIn: UInt64) throws {
        let seed = flushOneIn
        let base = try disks(seed)
        var steps = 0
        var absent = 0
        while true {
            let disks = try base.copy("\(steps)")
            var host = try TestScheduler(disks, seed: seed + UInt64(steps), flushOneIn: flushOneIn)
            let flow = try RoomCreation(version, on: host)
            var progress = Progress()
            host.stepsLeft = steps
            do {
                try runFlow(flow, on: &host, &progress)
            } catch is TestScheduler.PowerCut {}
            let isFinished = progress.isFinished

            disks.crash()
            host = try TestScheduler(disks, seed: seed &+ 99, milliseconds: 1_700_000_009_000)
            try host.settle()
            let observed = try RoomCreation.observed(host)
            if let room = progress.room ?? observed.rooms.first {
                #expect(observed == RoomCreation.complete(room), "after \(steps) steps")
                #expect(flow.roomID == nil || flow.roomID == room)
            } else {
                absent += 1
                #expect(observed == RoomCreation.ObservedState(), "after \(steps) steps")
            }

            if let room = observed.rooms.first { progress.room = room }
            try runFlow(flow, on: &host, &progress)
            let room = try #require(progress.room)
            #expect(try RoomCreation.observed(host) == RoomCreation.complete(room))
            try checkOnce(host)
            if isFinished { break }
            steps += 1
            try #require(steps < 1_000)
        }
        // Both outcomes were exercised several times.
        #expect(absent >= 3)
        #expect(steps - absent >= 4)
    }

    @Test(
        "Power failures during recovery from a power failure lose nothing",
        arguments: UInt64(1)...3
    )
    func cutTwice(seed: UInt64) throws {
        let base = try disks(seed)
        var host = try TestScheduler(try base.copy("first"), seed: seed)
        let flow = try RoomCreation(.v11, on: host)
        var progress = Progress()
        // The room's creation is acknowledged while its messages to other partitions are still in
        // flight.
        let token = host.submit(flow.create, to: flow.partition)
        guard case .completed(.room(let room), _) = try host.outcome(of: token) else {
            Issue.record("no room")
            return
        }
        progress.room = room
        progress.isReserved = true
        let disks = host.disks
        for recovery in 0..<30 {
            disks.crash()
            host = try TestScheduler(
                disks,
                seed: seed + UInt64(recovery),
                milliseconds: 1_700_000_009_000 + UInt64(recovery) * 1_000
            )
            host.stepsLeft = recovery % 4
            do {
                try host.settle()
            } catch is TestScheduler.PowerCut {}
        }
        host.stepsLeft = .max
        try runFlow(flow, on: &host, &progress)
        #expect(try RoomCreation.observed(host) == RoomCreation.complete(room))
        try checkOnce(host)
    }
}
