import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Synchronization
import TestLiterals
import Testing
import UnicodeText

private let space: RoomID = "!space:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

extension SyncWorld {
    fileprivate func makeSpace(_ id: RoomID) {
        room(id, by: alice)
        setState(id, alice, "m.room.create", #"{"type":"m.space"}"#)
    }

    fileprivate func add(_ child: RoomID, to parent: RoomID, content: String = #"{"via":["t"]}"#) {
        setState(parent, alice, "m.space.child", content, key: ByteString(child))
    }

    /// Creates rooms as children of a space, in the order in which the hierarchy lists them.
    @discardableResult
    fileprivate func addChildren(_ count: Int, to parent: RoomID) -> [RoomID] {
        (0..<count).map { number in
            let child = RoomID(trusted: "!child\(1_000 + number):t")
            room(child, by: alice)
            add(child, to: parent)
            return child
        }
    }
}

extension ReadService {
    fileprivate func hierarchyPage(
        from: String?,
        limit: Int
    ) throws -> (rooms: [String], next: String?) {
        var request = HierarchyRequest()
        (request.from, request.limit) = (from, limit)
        let requester = Requester(userID: bob, deviceID: "D")
        let bytes = try localView().hierarchy(space, request, by: requester)
        let page = try JSONDocument(parsing: bytes).root
        let rooms = page["rooms"]?.elements.compactMap { $0["room_id"]?.string }
        return (rooms ?? [], page["next_batch"]?.string)
    }

    fileprivate func wholeHierarchy(limit: Int) throws -> [String] {
        var page = try hierarchyPage(from: nil, limit: limit)
        var rooms = page.rooms
        while let next = page.next {
            page = try hierarchyPage(from: next, limit: limit)
            rooms += page.rooms
        }
        return rooms
    }

    /// Describes everything that the lists take from their caches.
    fileprivate func lists(withMembers: Bool = true) throws -> [String] {
        let (view, groups) = (localView(), localGroups())
        var lines = try view.listedRooms().map { room in
            try "\(room.roomID) \(room.name() ?? "") \(room.matches(SearchQuery("1"))) "
                + "\(room.joinedCount()) \(room.eventCount()) \(room.lastActivity()) "
                + "\(room.kind()?.rawValue ?? "")"
        }
        lines += try view.listedAccounts().map { "\($0)" }
        if withMembers {
            lines += try groups.membersByGroup().map { "\($0.key) \($0.value.sorted())" }
        }
        lines += try groups.groupsByUser().map { "\($0.key) \($0.value.map(\.name))" }
        lines.append(String(decoding: try view.publicRooms(PublicRoomsRequest()), as: UTF8.self))
        return lines.sorted()
    }
}

/// Tests that the lists of rooms and accounts read only their page, and that their caches are exact.
@Suite("The caches of lists")
struct ListCacheTests {
    @Test(
        "All pages of a hierarchy read a fixed number of rows for each room",
        arguments: [10, 100]
    )
    func hierarchyCost(children: Int) throws {
        let world = SyncWorld()
        world.makeSpace(space)
        world.addChildren(children, to: space)
        #expect(try world.service.wholeHierarchy(limit: 50).count == children + 1)
        let reads = try world.reads.during { _ = try world.service.wholeHierarchy(limit: 10) }
        #expect(reads <= 5 * (children + 1))
    }

    @Test("Nodes that serve the pages of a hierarchy in turn return each room once")
    func hierarchyOnSeveralNodes() throws {
        let world = SyncWorld()
        let inner: RoomID = "!a:t"
        for id in [space, inner] { world.makeSpace(id) }
        world.add(inner, to: space)
        let children = world.addChildren(9, to: space)
        for child in [space, children[7], children[8]] { world.add(child, to: inner) }
        let nodes = [world.service!, world.restarted().0]
        var (rooms, from): ([String], String?) = ([], nil)
        for number in 0..<6 {
            let page = try nodes[number % 2].hierarchyPage(from: from, limit: 2)
            (rooms, from) = (rooms + page.rooms, page.next)
        }
        let expected = [space, inner] + children[7...] + children[..<7]
        #expect(rooms == expected.map(\.raw) && from == nil)
    }

    @Test("A later page of a hierarchy reflects the current children and the current access")
    func hierarchyChanges() throws {
        let world = SyncWorld()
        let club: RoomID = "!club:t"
        world.room(club, by: alice)
        world.member(club, bob, "join")
        world.makeSpace(space)
        let allow = #"[{"type":"m.room_membership","room_id":"\#(club)"}]"#
        let rules = #"{"join_rule":"restricted","allow":\#(allow)}"#
        world.setState(space, alice, "m.room.join_rules", rules)
        let children = world.addChildren(6, to: space)
        var page = try world.service.hierarchyPage(from: nil, limit: 2)
        world.setState(children[1], alice, "m.room.join_rules", #"{"join_rule":"invite"}"#)
        page = try world.service.hierarchyPage(from: page.next, limit: 1)
        #expect(page.rooms == [children[2].raw])
        world.add(children[3], to: space, content: "{}")
        page = try world.service.hierarchyPage(from: page.next, limit: 1)
        #expect(page.rooms == [children[4].raw])
        // The user loses access without any event in the space.
        world.member(club, bob, "leave")
        let error = #expect(throws: MatrixError.self) {
            try world.service.hierarchyPage(from: page.next, limit: 1)
        }
        #expect(error?.status == 403)
    }

    @Test("A repeated list reads only the rows of the rooms and accounts that have changed")
    func listCost() throws {
        let world = SyncWorld()
        for number in 0..<40 {
            let room = RoomID(trusted: "!r\(number):t")
            world.room(room, by: UserID(trusted: "@u\(number):t"))
            world.publishRoom(room)
        }
        _ = try world.service.lists()
        #expect(try world.reads.during { _ = try world.service.lists() } <= 2)
        world.room(space, by: alice)
        world.publishRoom(space)
        #expect(try world.reads.during { _ = try world.service.lists() } <= 40)
    }

    @Test("Only the built-in group cannot be listed while a partition is out of service")
    func groupsDuringOutage() throws {
        let world = SyncWorld()
        world.user(alice)
        let staff = AccountKindSet(userID: alice, kind: .staff)
        world.apply([.accountKindSet(staff)], in: world.map.partition(of: alice))
        let group = UserGroupRow(id: UserGroupID(trusted: "g"), name: "Team")
        let changes: [GroupChanged] = [.group(group), .member(group.id, alice, isMember: true)]
        world.apply(changes.map(Fact.groupChanged), in: .control)
        #expect(try world.service.localGroups().listedMembers(of: .allStaff) == [alice])
        world.withheld = [world.map.partition(of: alice)]
        let groups = world.service.localGroups()
        #expect(throws: (any Error).self) { try groups.membersByGroup() }
        #expect(try groups.listedMembers(of: group) == [alice])
    }

    @Test(
        "The lists equal those of a restarted node after random changes, erasures and snapshots",
        arguments: [UInt64(1), 2]
    )
    func randomChanges(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var settings = ReadSettings(serverName: "t", timelineNumber: 1)
        // With the second seed, the caches also evict entries.
        if seed == 2 { settings.directoryBytes = 8_192 }
        let world = SyncWorld(settings: settings)
        let group = UserGroupRow(id: UserGroupID(trusted: "g"), name: "Team")
        world.apply([.groupChanged(.group(group))], in: .control)
        world.makeSpace(space)
        var rooms = world.addChildren(2, to: space)
        // This node receives no changes, only snapshots.
        let (lagging, laggingFeed) = world.restarted()
        _ = try lagging.lists()
        for step in 0..<60 {
            let room = rooms.randomElement(using: &random)!
            let user = UserID(trusted: "@u\(Int.random(in: 0..<6, using: &random)):t")
            let (partition, flag) = (world.map.partition(of: room), Bool.random(using: &random))
            world.clock.withLock { $0 = $0.adding(milliseconds: 1) }
            switch Int.random(in: 0..<11, using: &random) {
            case 0:
                rooms.append(RoomID(trusted: "!r\(step):t"))
                world.room(rooms.last!, by: alice)
                world.add(rooms.last!, to: space)
            case 1, 2:
                let fact = RoomPublished(roomID: room, isPublic: flag || step < 20)
                world.apply([.roomPublished(fact)], in: partition)
            case 3: world.member(room, user, flag ? "join" : "leave")
            case 4:
                let name = world.setState(room, alice, "m.room.name", #"{"name":"\#(step)"}"#)
                _ = try world.service.lists()
                if flag { world.redact(room, alice, name) }
            case 5:
                let rule = flag ? "public" : "invite"
                world.setState(room, alice, "m.room.join_rules", #"{"join_rule":"\#(rule)"}"#)
            case 6:
                world.user(user)
                let fact: Fact =
                    flag
                    ? .accountKindSet(AccountKindSet(userID: user, kind: .staff))
                    : .accountDeactivated(AccountDeactivated(userID: user, erased: false))
                world.apply([fact], in: world.map.partition(of: user))
            case 7:
                world.apply([.groupChanged(.member(group.id, user, isMember: flag))], in: .control)
            case 8 where rooms.count > 2:
                rooms.removeAll { $0 == room }
                world.destroyKey(of: room)
            case 9 where partition != world.map.partition(of: space):
                world.withheld = [partition]
                let expected = try world.restarted().0.lists(withMembers: false)
                #expect(try world.service.lists(withMembers: false) == expected)
                world.withheld = []
            default:
                for (id, log) in world.log {
                    let applied = LogIndex(UInt64(log.count))
                    laggingFeed.publish([.partitionReplaced(id)], partition: id, applied: applied)
                }
                #expect(try lagging.lists() == world.restarted().0.lists(), "step \(step)")
            }
            let restarted = world.restarted().0
            #expect(try world.service.lists() == restarted.lists(), "step \(step)")
            #expect(
                try world.service.wholeHierarchy(limit: 2) == restarted.wholeHierarchy(limit: 50)
            )
        }
    }
}
