import ChangeFeeds
import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests of the store reads that are needed when many devices connect or receive a room key.
@Suite("Store reads of connecting devices")
struct ConnectCostTests {
    @Test("A stored filter stays cached while 2,000 other users sync with copies of it")
    func sharedFilters() throws {
        let world = SyncWorld()
        func connect(_ userID: UserID, since: String?) throws -> String {
            let device = world.user(userID)
            world.storeFilter(userID, "f", #"{"room":{"state":{"lazy_load_members":true}}}"#)
            return try world.sync(device, since: since, filter: "f").nextBatch
        }
        let since = try connect(alice, since: nil)
        for number in 0..<2_000 { _ = try connect("@u\(number):t", since: since) }
        let reads = try world.reads.during {
            _ = try world.sync(world.user(alice), since: since, filter: "f")
        }
        #expect(reads == 0)
    }

    @Test("The scans of an initial sync do not grow with a small room's members, and then stop")
    func initialSyncs() throws {
        func scans(members: Int) throws -> [Int] {
            let world = SyncWorld()
            world.room(room, by: alice)
            for number in 0..<members { world.member(room, "@u\(number):t", "join") }
            return try (0..<3).map { _ in
                try world.reads.scans { _ = try world.sync(world.user(alice)) }
            }
        }
        let few = try scans(members: 2)
        #expect(try scans(members: 12) == few)
        #expect(few.last == 1, "only the account data is scanned")
    }

    @Test("A cached initial sync reads no row of a small room until the room changes")
    func cachedInitialSync() throws {
        let world = SyncWorld()
        world.room(room, by: alice)
        let message = world.send(room, alice, "hello")
        for _ in 0..<2 { _ = try world.sync(world.user(alice)) }
        let reads = try world.reads.during { _ = try world.sync(world.user(alice)) }
        #expect(reads == 1, "only the push rules are read")
        world.receipt(room, alice, message)
        let section = try world.sync(world.user(alice)).joined(room)
        #expect(section?.at("ephemeral", "events").types == ["m.receipt"])
    }

    @Test("A to-device message costs one scan, and deleting the last one wakes no sync")
    func toDevice() throws {
        let world = SyncWorld()
        let (device, partition) = (world.user(alice), world.map.partition(of: alice))
        world.addDevice(device)
        let since = try world.sync(device).nextBatch
        let positions = (0..<2).map { _ in world.sendToDevice(device, from: bob) }
        let scans = try world.reads.scans {
            let response = try world.sync(device, since: since)
            #expect(response.at("to_device", "events").types.count == 2)
        }
        #expect(scans == 1)
        let now = world.clock.withLock { $0 }
        let wakes = positions.map { position in
            let before = world.feed.listen(userID: alice, account: partition, now: now).serial
            let fact = ToDeviceAcknowledged(userID: alice, positions: [position])
            world.apply([.toDeviceAcknowledged(fact)], in: partition)
            return world.feed.listen(userID: alice, account: partition, now: now).serial != before
        }
        #expect(wakes == [true, false])
        #expect(try world.reads.scans { _ = try world.sync(device, since: since) } == 0)
    }
}

extension SyncWorld {
    func addDevice(_ device: Requester) {
        let fact = DeviceAdded(
            userID: device.userID,
            deviceID: device.deviceID,
            tokenMAC: [1],
            createdAt: 0,
            sealedName: [],
            networks: []
        )
        apply([.deviceAdded(fact)], in: map.partition(of: device.userID))
    }

    func sendToDevice(_ device: Requester, from sender: UserID) -> ToDevicePosition {
        let sealed = seal("{}", .toDevice(device.userID, "m.key"), of: device.userID)
        let fact = ToDeviceSent(
            userID: device.userID,
            sender: sender,
            type: "m.key",
            deliveries: [.init(deviceIDs: [device.deviceID], sealed: sealed)],
            dropped: []
        )
        let index = apply([.toDeviceSent(fact)], in: map.partition(of: device.userID))
        return ToDevicePosition(deviceID: device.deviceID, position: StreamPosition(index, 0))
    }
}
