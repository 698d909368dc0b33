import MatrixModel
import Primitives
import Sync
import TestLiterals
import Testing

/// Tests the receipt events that sync sends to clients.
@Suite("Receipt events")
struct ReceiptEventsTests {
    @Test(
        "Each additional receipt of a user on the same event goes into a separate m.receipt event"
    )
    func repeats() throws {
        let entries: [(EventID, UserID, ByteString)] = [
            ("$1", "@a", "z"), ("$2", "@a", "x"), ("$1", "@b", "y"), ("$1", "@a", "x"),
            ("$1", "@b", "x"), ("$1", "@a", "y"),
        ]
        let receipts = entries.map {
            ReceiptText(eventID: $0, type: "m.read", userID: $1, thread: $2, timestamp: 1)
        }
        let events = try receiptEvents(receipts).map { bytes -> [String] in
            let content = try #require(try JSONDocument(parsing: bytes).root["content"])
            return content.members.flatMap { event -> [String] in
                event.value["m.read"]?.members.map {
                    "\(event.key) \($0.key) \($0.value["thread_id"]?.string ?? "")"
                } ?? []
            }
        }
        #expect(
            events == [["$1 @a x", "$1 @b x", "$2 @a x"], ["$1 @a y", "$1 @b y"], ["$1 @a z"]]
        )
    }
}
