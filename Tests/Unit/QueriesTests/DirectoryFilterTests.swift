import MatrixModel
import Primitives
import Queries
import TestLiterals
import Testing

/// Tests of the search term and the room type filter of the public room directory.
@Suite("Filters of the room directory")
struct DirectoryFilterTests {
    @Test("room_types is limited to 1,000 entries of 255 bytes")
    func roomTypes() throws {
        func parse(count: Int, bytes: Int) throws {
            let type = "\"" + String(repeating: "a", count: bytes) + "\""
            let types = Array(repeating: type, count: count).joined(separator: ",")
            _ = try PublicRoomsRequest(
                body: JSONDocument(parsing: #"{"filter":{"room_types":[\#(types)]}}"#).root
            )
        }
        try parse(count: 1_000, bytes: 255)
        #expect(throws: MatrixError.self) { try parse(count: 1_001, bytes: 1) }
        #expect(throws: MatrixError.self) { try parse(count: 1, bytes: 256) }
    }

    @Test(
        "A search finds any substring and treats an asterisk literally",
        arguments: [
            ("AAB", 1), ("b*c", 1), ("*", 1), ("é", 1), ("aaaa", 0), ("a*c", 0), ("ce aab ", 1),
        ]
    )
    func search(term: String, count: Int) async throws {
        let world = SyncWorld()
        world.room("!r:t", by: "@alice:t")
        world.setState("!r:t", "@alice:t", "m.room.name", #"{"name":"aaab*cÉ"}"#)
        world.publishRoom("!r:t")
        let bytes = try await world.latest.publicRooms(PublicRoomsRequest(searchTerm: term))
        #expect(try JSONDocument(parsing: bytes).root["chunk"]?.count == count)
    }
}
