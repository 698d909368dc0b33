import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import TestLiterals
import Testing

/// Tests the delivery of to-device messages and device lists to an application service.
@Suite("Devices of an application service")
struct ServiceDeviceTests {
    private let room: RoomID = "!r:t"
    private let anna: UserID = "@anna:t"
    private let ghost = Requester(userID: "@irc_ghost:t", deviceID: "D")
    private let world = SyncWorld()
    private let watch: DeliveryWatch

    init() {
        let owns: @Sendable (UserID) -> Bool = { $0.raw.hasPrefix("@irc_") }
        let namespaces = DeliveryNamespaces(
            users: owns,
            exclusiveUsers: owns,
            rooms: { _ in false },
            aliases: nil,
            includesEphemeralEvents: false,
            devices: owns
        )
        watch = DeliveryWatch(bot: ghost.userID, namespaces: namespaces, world.service)
        world.room(room, by: anna)
        addDevice(of: ghost.userID)
        world.member(room, ghost.userID, "join")
        world.feed.observeAll { [watch] in _ = watch.receive($0) }
    }

    @discardableResult
    private func addDevice(of user: UserID, isBridged: Bool = true) -> Requester {
        let device = Requester(userID: user, deviceID: "D")
        world.user(user)
        let lock = AccountLocked(userID: user, locks: .bridged)
        if isBridged { world.apply([.accountLocked(lock)], in: world.map.partition(of: user)) }
        world.addDevice(device)
        return device
    }

    /// Loads a scan as a new leader does, after storing the progress of `previous`.
    private func load(
        after previous: DeliveryScan? = nil,
        pending: [DeliveredEvent] = []
    ) async throws -> DeliveryScan {
        var cursor = DeliveryCursor()
        cursor.positions = previous?.positions ?? []
        cursor.roomPositions = previous?.roomPositions ?? []
        cursor.pending = pending.map { .init(id: "1", events: [$0.location]) }
        let fact = DeliveryCursorSet(userID: ghost.userID, row: cursor)
        world.apply([.deliveryCursorSet(fact)], in: world.map.partition(of: ghost.userID))
        let row = IntegrationRow(
            id: IntegrationID(trusted: "i"),
            kind: .applicationService,
            name: "irc",
            owner: "o",
            account: ghost.userID,
            createdAt: 1
        )
        return try #require(try await world.service.deliveryProgress(of: row, watch)).scan
    }

    /// Returns all events that the scan releases while the service accepts nothing.
    @discardableResult
    private func read(
        _ scan: inout DeliveryScan,
        pending: [DeliveredEvent] = []
    ) async throws -> [DeliveredEvent] {
        var events: [DeliveredEvent] = []
        repeat {
            _ = scan.update(from: watch)
            scan.postpone([])
            await scan.awaitRoomKeys(from: watch, world.service)
            events += try scan.step(
                in: world.service.localView(),
                limit: 2,
                skipsUnreadable: false,
                pending: (pending + events).map(\.location)
            ) { _ in true }.events
        } while scan.hasWork
        return events
    }

    @Test("A service receives each message of its own users once", arguments: [true, false])
    func ownership(isReloaded: Bool) async throws {
        var scan = try await load()
        try await read(&scan)
        let others = [addDevice(of: "@irc_human:t", isBridged: false), addDevice(of: "@xmpp_a:t")]
        for device in others { _ = world.sendToDevice(device, from: anna) }
        let sent = (0..<5).map { _ in world.sendToDevice(ghost, from: anna).position }
        if isReloaded { scan = try await load(after: scan) }
        #expect(try await read(&scan).map(\.position) == sent)
        scan = try await load(after: scan)
        #expect(try await read(&scan).isEmpty)
    }

    @Test(
        "An encrypted event waits only for its sender's earlier messages",
        arguments: [true, false]
    )
    func keysComeFirst(isReloaded: Bool) async throws {
        world.member(room, "@bert:t", "join")
        var scan = try await load()
        try await read(&scan)
        _ = world.sendToDevice(ghost, from: anna)
        let key = try await read(&scan)
        for sender in ["@bert:t", anna] {
            _ = world.append(world.draft(room, sender, "m.room.encrypted", "{}"), to: room)
        }
        if isReloaded { scan = try await load(after: scan, pending: key) }
        #expect(try await read(&scan, pending: key).map(\.sender) == ["@bert:t"])
        _ = world.sendToDevice(ghost, from: anna)
        let later = try await read(&scan, pending: key)
        #expect(later.map(\.kind) == [.toDevice])
        #expect(try await read(&scan, pending: later).map(\.type) == ["m.room.encrypted"])
    }

    @Test("Idle users add no reads to the delivery of a message")
    func idleUsers() async throws {
        var scan = try await load()
        func reads() async throws -> Int {
            _ = world.sendToDevice(ghost, from: anna)
            try await read(&scan)
            _ = world.sendToDevice(ghost, from: anna)
            return try world.reads.during {
                _ = scan.update(from: watch)
                let view = world.service.localView()
                let batch = try scan.step(in: view, limit: 9, skipsUnreadable: false) { _ in true }
                #expect(batch.events.count == 1)
            }
        }
        let alone = try await reads()
        for number in 0..<200 {
            _ = world.sendToDevice(addDevice(of: "@irc_\(number):t"), from: anna)
        }
        #expect(try await reads() == alone)
    }

    @Test("Device lists come only from the service's rooms", arguments: [true, false])
    func deviceLists(isReloaded: Bool) async throws {
        func change(_ user: UserID, in room: RoomID) {
            let fact = DeviceListChanged(userID: user, roomID: room)
            world.apply([.deviceListChanged(fact)], in: world.map.partition(of: room))
        }
        world.room("!other:t", by: "@bert:t")
        var scan = try await load()
        try await read(&scan)
        change("@bert:t", in: "!other:t")
        change(anna, in: room)
        if isReloaded { scan = try await load(after: scan) }
        let first = try await read(&scan)
        #expect(first.map(\.sender) == [anna] && first.map(\.kind) == [.deviceList])
        change(anna, in: room)
        let replaced = try world.service.localView()
            .render(first.map(\.location), for: ghost.userID, skipsUnreadable: false)
        #expect(replaced.events.isEmpty && !replaced.hasGap)
        #expect(try await read(&scan).map(\.sender) == [anna])
    }

    @Test("A new leader delivers the remaining device lists of a log entry with several rooms")
    func sharedEntry() async throws {
        let partition = world.map.partition(of: room)
        let names: [RoomID] = (0..<500).map { "!r\($0):t" }
        let other = try #require(names.first { world.map.partition(of: $0) == partition })
        world.room(other, by: anna)
        world.member(other, ghost.userID, "join")
        var scan = try await load()
        try await read(&scan)
        let changes = [room, other].map { DeviceListChanged(userID: anna, roomID: $0) }
        world.apply(changes.map(Fact.deviceListChanged), in: partition)
        _ = scan.update(from: watch)
        let view = world.service.localView()
        let first = try scan.step(in: view, limit: 1, skipsUnreadable: false) { _ in true }.events
        scan = try await load(after: scan)
        let events = try await first + read(&scan)
        #expect(first.count == 1 && Set(events.map(\.location.roomID)) == [room, other])
    }
}
