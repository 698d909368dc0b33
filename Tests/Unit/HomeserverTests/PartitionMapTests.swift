import Homeserver
import MatrixModel
import Primitives
import Projections
import Testing

/// Tests the assignment of identifiers to shared and reserved partitions.
@Suite("The partition map")
struct PartitionMapTests {
    @Test("Identifiers map to the partitions that the format specifies")
    func golden() {
        let map = PartitionMap(count: 64)
        #expect(map.partition(of: RoomID(trusted: "!tea:t.example")).raw == 44)
        #expect(map.partition(of: UserID(trusted: "@alice:t.example")).raw == 2)
        #expect(map.partition(of: RoomAlias(trusted: "#club:t.example")).raw == 27)
    }

    @Test(
        "Rooms use all data partitions, and other identifiers use the shared half",
        arguments: [(1, 1), (2, 1), (3, 2), (4, 2), (7, 4), (64, 32)]
    )
    func halves(count: Int, sharedCount: Int) {
        let map = PartitionMap(count: count)
        func partitions<ID: ByteStringRepresentable>(_: ID.Type, _ sigil: String) -> [PartitionID] {
            Set((0..<2_000).map { map.hashPartition(of: ID(trusted: "\(sigil)n\($0):t")) }).sorted()
        }
        #expect(map.shared.count == sharedCount)
        #expect(map.shared + map.reserved == map.all)
        #expect(map.groups.filter(map.isShared) == map.shared)
        #expect(partitions(RoomID.self, "!") == map.all)
        #expect(partitions(UserID.self, "@") == map.shared)
        #expect(partitions(RoomAlias.self, "#") == map.shared)
        #expect(partitions(ByteString.self, "") == map.shared)
        #expect(partitions(UserID.self, "!") == map.shared, "a user ID that looks like a room ID")
    }

    @Test("A room ID maps to the same partition as text and as a byte string")
    func untypedRoomID() {
        let map = PartitionMap(count: 64)
        for number in 0..<100 {
            let roomID = RoomID(trusted: "!n\(number):t")
            #expect(
                AccountDirectory(map).partition(of: ByteString(roomID)) == map.partition(of: roomID)
            )
            #expect(map.partition(of: roomID.raw) == map.partition(of: roomID))
        }
    }

    @Test(
        "The blocks of regions are consecutive reserved partitions, until none are left",
        arguments: [(1, 1, 0), (2, 1, 1), (7, 1, 3), (30, 1, 15), (38, 2, 9), (64, 4, 8)]
    )
    func blocks(count: Int, size: Int, blockCount: Int) {
        let map = PartitionMap(count: count)
        let blocks = (0..<blockCount).map(map.reservedBlock)
        #expect(blocks.allSatisfy { $0.count == size })
        #expect(blocks.flatMap { $0 } == Array(map.reserved.prefix(size * blockCount)))
        #expect(map.reservedBlock(blockCount).isEmpty)
    }
}
