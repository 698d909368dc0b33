import Homeserver
import MatrixModel
import MultiRaft
import Primitives
import Queries
import Sync
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests of the limits on the memory, response size and processing time that syncs can use.
@Suite("Resource limits of sync")
struct SyncCostTests {
    private func parse(_ body: String) throws -> SlidingSyncParameters {
        try SlidingSyncParameters(parsing: JSONDocument(parsing: Array(body.utf8)).root)
    }

    @Test(
        "Many subscriptions may share one required state, but too many distinct ones are rejected"
    )
    func requiredStates() throws {
        func body(_ count: Int, _ type: (Int) -> String) -> String {
            let rooms = (0..<count).map { #""!\#($0):t":{"required_state":[["\#(type($0))",""]]}"# }
            let members = rooms.joined(separator: ",")
            return #"{"room_subscriptions":{\#(members)}}"#
        }
        let alike = try parse(body(1_000) { _ in "m.room.name" })
        #expect(alike.subscriptions.count == 1_000)
        let many = body(500) { "t\($0)" }
        #expect(throws: MatrixError.self) { try parse(many) }
        let long = body(100) { "t\($0)" + String(repeating: "x", count: 200) }
        #expect(throws: MatrixError.self) { try parse(long) }
    }

    @Test("A sync fails if the state of joined or left rooms exceeds the response size limit")
    func largeResponses() throws {
        var settings = ReadSettings(serverName: "t", timelineNumber: 1)
        settings.syncBytesHardMax = 50_000
        let world = SyncWorld(settings: settings)
        let user = world.user(alice)
        let rooms = (0..<4).map { RoomID(trusted: "!r\($0):t") }
        let text = String(repeating: "x", count: 30_000)
        for each in rooms {
            world.room(each, by: alice)
            world.setState(each, alice, "org.large", #"{"text":"\#(text)"}"#)
        }
        #expect(throws: MatrixError.self) { try world.sync(user) }
        let fewer = try world.sync(user, filter: #"{"room":{"rooms":["!r0:t"]}}"#)
        #expect(fewer.joined("!r0:t") != nil)
        let parameters = try parse(
            #"{"lists":{"a":{"ranges":[[0,9]],"required_state":[["*","*"]]}}}"#
        )
        let sliding = SyncRequest(requester: user, position: nil, SlidingRequest(parameters))
        #expect(throws: MatrixError.self) { try world.service.sync(sliding) }
        for each in rooms { world.member(each, alice, "leave") }
        #expect(throws: MatrixError.self) {
            try world.sync(user, filter: #"{"room":{"include_leave":true}}"#)
        }
    }

    @Test(
        "A poll that the change feed wakes is scheduled as its user's work and charged to that user"
    )
    func wokenPolls() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let node = FollowingNode(world)
        node.advance()
        let charged = RowCount()
        let waiter = SyncWaiter(
            service: node.service,
            execute: { job in job() },
            schedule: { _, _ in {} },
            cpuTime: { 0 },
            onWorkDone: { _, _ in charged.add(1) }
        )
        let since = try world.sync(user).nextBatch
        let nothing = #"{"room":{"rooms":[]}}"#
        waiter.start(SyncRequest(requester: user, since: since, filter: nothing, timeout: 30_000)) {
            _ in
        }
        world.send(room, alice, "noise")
        let turns = charged.during { node.advance() }
        #expect(turns == 1)
        #expect(waiter.count == 1)
        waiter.releaseAll()
    }

    @Test("Only the four most recent sliding sync connections of a device are retained")
    func connections() throws {
        struct Watched { weak var request: SlidingRequest? }
        let world = SyncWorld()
        let user = world.user(alice)
        let node = FollowingNode(world)
        node.advance()
        let watched = try (0..<50).map { number -> Watched in
            let request = SlidingRequest(try parse(#"{"conn_id":"\#(number)"}"#))
            node.waiter.start(SyncRequest(requester: user, position: nil, request)) { _ in }
            return Watched(request: request)
        }
        let kept = watched.indices.filter { watched[$0].request != nil }
        #expect(kept == [46, 47, 48, 49])
        #expect(node.waiter.count == 0)
    }

    @Test("The filter cache is bounded by size, not by the number of filters")
    func largeFilters() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        let padding = String(repeating: " ", count: 60_000)
        world.storeFilter(alice, "first", "{\(padding)}")
        let since = try world.sync(user, filter: "first").nextBatch
        func rowsRead() throws -> Int {
            try world.reads.during { _ = try world.sync(user, since: since, filter: "first") }
        }
        _ = try rowsRead()
        let whileCached = try rowsRead()
        for number in 0..<30 {
            _ = try world.sync(user, since: since, filter: #"{"n":\#(number)\#(padding)}"#)
        }
        #expect(try rowsRead() > whileCached)
    }

    @Test("The power levels cache is bounded by size when each room event causes another parse")
    func largePowerLevels() throws {
        let world = SyncWorld()
        let (user, other) = (world.user(alice), world.user(bob))
        world.room(room, by: alice)
        world.room("!large:t", by: bob)
        let text = String(repeating: "x", count: 60_000)
        world.setState("!large:t", bob, "m.room.power_levels", #"{"text":"\#(text)"}"#)
        let since = try world.sync(user).nextBatch
        func rowsRead() throws -> Int {
            try world.reads.during { _ = try world.sync(user, since: since, full: true) }
        }
        _ = try rowsRead()
        let whileCached = try rowsRead()
        var known = try world.sync(other).nextBatch
        for number in 0..<30 {
            world.setState("!large:t", bob, "m.room.topic", #"{"topic":"\#(number)"}"#)
            known = try world.sync(other, since: known, full: true).nextBatch
        }
        #expect(try rowsRead() > whileCached)
    }
}
