import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Sync
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// A device that follows `device_lists` through `/sync`, or through a sliding sync without rooms.
private final class Follower {
    private let makeRequest: (_ token: String?) -> SyncRequest
    private var token: String?

    init(_ user: Requester, isSliding: Bool, _ world: SyncWorld) throws {
        let body = Array(#"{"extensions":{"e2ee":{"enabled":true}}}"#.utf8)
        let sliding = SlidingRequest(
            try SlidingSyncParameters(parsing: JSONDocument(parsing: body).root)
        )
        let filter = #"{"room":{"state":{"lazy_load_members":true},"timeline":{"limit":1}}}"#
        makeRequest = {
            isSliding
                ? SyncRequest(requester: user, position: $0, sliding)
                : SyncRequest(requester: user, since: $0, filter: filter)
        }
        try sync(world.service, world)
    }

    /// Syncs, and checks that the lists equal those from rows.
    @discardableResult
    func sync(
        _ service: ReadService,
        _ world: SyncWorld
    ) throws -> (changed: [String], left: [String], reads: Int) {
        func lists(_ root: JSONView) -> [[String]] {
            let lists = root["device_lists"] ?? root.at("extensions", "e2ee", "device_lists")
            return [lists?["changed"]?.strings ?? [], lists?["left"]?.strings ?? []]
        }
        let request = makeRequest(token)
        var response: [UInt8] = []
        let reads = try world.reads.during { response = try service.sync(request) }
        let root = try JSONDocument(parsing: response).root
        let found = lists(root)
        if token != nil {
            let expected = lists(try JSONDocument(parsing: service.syncFromRows(request)).root)
            try #require(found == expected)
        }
        token = (root["next_batch"] ?? root["pos"])?.string
        return (found[0], found[1], reads)
    }
}

extension SyncWorld {
    fileprivate func changeKeys(of users: [UserID], in room: RoomID) {
        let facts = users.map {
            Fact.deviceListChanged(DeviceListChanged(userID: $0, roomID: room))
        }
        apply(facts, in: map.partition(of: room))
    }
}

/// Tests that `device_lists` from memory equal those from the state store, and read no rows.
@Suite("The device list cache")
struct DeviceListTailTests {
    @Test(
        "Cached lists equal the stored lists after changes, erasures and snapshots",
        arguments: 0..<3
    )
    func matchesRows(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let world = SyncWorld()
        let rooms = [room, world.neighbour(of: room), world.neighbour(of: room, apart: true)]
        for each in rooms {
            world.room(each, by: alice)
            world.member(each, bob, "join")
        }
        world.setState(room, alice, "m.room.encryption", "{}")
        let (restarted, feed) = world.restarted()
        let followers = try [alice, bob, alice, bob].enumerated().map {
            try Follower(world.user($1), isSliding: $0 > 0, world)
        }
        var others = (0..<5).map { UserID(trusted: "@u\($0):t") }
        for step in 0..<80 {
            let (each, user) = (
                rooms.randomElement(using: &random)!, others.randomElement(using: &random)!
            )
            switch Int.random(in: 0..<14, using: &random) {
            case 0...3: world.changeKeys(of: [user], in: each)
            case 4...9:
                let membership = ["join", "join", "invite", "leave", "ban", "knock"].randomElement(
                    using: &random
                )!
                world.member(each, user, membership, isLate: random.next() % 4 == 0)
            case 10: world.setState(each, alice, "m.room.encryption", "{}")
            case 11: world.setState(each, alice, "m.room.topic", "{}")
            // Two of these exceed a tail.
            case 12:
                world.changeKeys(of: (0..<40).map { UserID(trusted: "@\(step).\($0):t") }, in: room)
            default:
                world.user(user)
                world.destroyKey(of: user)
                others = others.filter { $0 != user } + [UserID(trusted: "@new\(step):t")]
            }
            if random.next() % 4 == 0 {
                world.installSnapshots(in: feed)
                try followers[3].sync(restarted, world)
            }
            for (number, follower) in followers.enumerated()
            where Int.random(in: 0...(3 * number), using: &random) == 0 {
                try follower.sync(world.service, world)
            }
        }
    }

    @Test("Readers behind the cached changes receive all of them", arguments: [true, false])
    func overflow(isMembership: Bool) throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.setState(room, alice, "m.room.encryption", "{}")
        let followers = try (0..<2).map { _ in
            try Follower(world.user(alice), isSliding: true, world)
        }
        for (batch, count) in [40, 40, 70].enumerated() {
            let users = (0..<count).map { UserID(trusted: "@\(batch).\($0):t") }
            for user in users where isMembership { world.member(room, user, "join", isLate: true) }
            if !isMembership { world.changeKeys(of: users, in: room) }
            #expect(try followers[0].sync(world.service, world).changed.count == count)
            if batch > 0 {
                let expected = batch == 1 ? 80 : count
                #expect(try followers[1].sync(world.service, world).changed.count == expected)
            }
        }
    }

    @Test("Only the first members read the rows of a new device, a join or a leave")
    func sharedReads() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        world.setState(room, alice, "m.room.name", #"{"name":"All"}"#)
        world.setState(room, alice, "m.room.encryption", "{}")
        let users = (0..<10).map { UserID(trusted: "@u\($0):t") }
        for user in users { world.member(room, user, "join") }
        let followers = try users.map(world.user).flatMap { user in
            try [false, true].map { try Follower(user, isSliding: $0, world) }
        }
        func expect(changed: [UserID] = [], left: [UserID] = []) throws {
            let results = try followers.map { try $0.sync(world.service, world) }
            #expect(
                results.allSatisfy {
                    $0.changed == changed.map(\.raw) && $0.left == left.map(\.raw)
                }
            )
            #expect(results[0].reads < 30 && results.dropFirst().allSatisfy { $0.reads == 0 })
        }
        for _ in 0..<2 {
            world.changeKeys(of: [alice], in: room)
            try expect(changed: [alice])
            world.member(room, bob, "join")
            try expect(changed: [bob])
            world.member(room, bob, "leave")
            try expect(left: [bob])
        }
    }
}
