import MatrixModel
import Primitives
import Sync
import Testing

/// Tests the 255-byte limit on strings and room types in sliding sync requests.
@Suite("Limits of sliding sync requests")
struct SlidingRequestLimitTests {
    @Test(
        "A string of 255 bytes is accepted and a string of 256 bytes is rejected",
        arguments: [
            #"{"conn_id":"%"}"#,
            #"{"lists":{"%":{}}}"#,
            #"{"lists":{"a":{"required_state":[["%",""]]}}}"#,
            #"{"lists":{"a":{"filters":{"room_types":["%"]}}}}"#,
            #"{"lists":{"a":{"filters":{"not_room_types":["%"]}}}}"#,
            #"{"room_subscriptions":{"%":{}}}"#,
            #"{"extensions":{"to_device":{"enabled":true,"since":"%"}}}"#,
            #"{"extensions":{"typing":{"enabled":true,"lists":["%"]}}}"#,
            #"{"extensions":{"receipts":{"enabled":true,"rooms":["%"]}}}"#,
        ]
    )
    func strings(template: String) throws {
        func parse(bytes: Int) throws {
            let body = template.split(separator: "%").joined(
                separator: String(repeating: "a", count: bytes)
            )
            _ = try SlidingSyncParameters(parsing: JSONDocument(parsing: body).root)
        }
        try parse(bytes: 255)
        #expect(throws: MatrixError.self) { try parse(bytes: 256) }
    }

    @Test("A room type of more than 255 bytes matches neither room_types nor not_room_types")
    func longRoomType() {
        let type = ByteString(String(repeating: "a", count: 256))
        var filter = RoomListFilter()
        filter.notTypes = [type, nil]
        #expect(filter.permits(type: type))
        filter.notTypes = []
        filter.types = [type, nil]
        #expect(!filter.permits(type: type))
    }
}
