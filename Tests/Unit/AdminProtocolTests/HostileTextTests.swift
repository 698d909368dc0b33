import AdminProtocol
import MatrixModel
import Testing

/// Tests that the admin protocol rejects long runs of combining marks in requests but not in
/// replies.
@Suite("Hostile text on the admin socket")
struct HostileTextTests {
    @Test(
        "A long run of combining marks is rejected in a request but not in a reply",
        arguments: ["\u{301}", #"\u0301"#]
    )
    func combiningMarks(mark: String) throws {
        func request(_ count: Int) -> [UInt8] {
            let name = String(repeating: mark, count: count)
            return Array(#"{"command":"user.show","arguments":{"name":"\#(name)"}}"#.utf8)
        }
        _ = try AdminRequest(line: request(30))
        #expect(throws: (any Error).self) { try AdminRequest(line: request(31)) }
        _ = try JSONValue(adminText: request(31), isReply: true)
    }
}
