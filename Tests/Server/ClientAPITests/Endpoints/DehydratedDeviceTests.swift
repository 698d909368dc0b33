import GatewayTestSupport
import Homeserver
import MatrixModel
import Testing

private let path = "/_matrix/client/unstable/org.matrix.msc3814.v1/dehydrated_device"

extension TestUser {
    func asleep(
        _ method: String,
        _ rest: String = "",
        _ body: String? = nil
    ) async throws -> TestResponse {
        try await server.ask(method, path + rest, body, token: token)
    }

    func dehydrate(_ device: String) async throws {
        let answer = try await asleep("PUT", "", dehydrated(device)).expect(200)
        #expect(answer["device_id"]?.string == device)
    }
}

@Suite("A device that nobody holds")
struct DehydratedDeviceTests {
    @Test("A dehydrated device stores to-device messages while its user has no other device")
    func asleep() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            try await alice.asleep("GET").expect(404, "M_NOT_FOUND")
            try await alice.asleep("DELETE").expect(404, "M_NOT_FOUND")
            try await alice.dehydrate("ASLEEP")
            try await alice.post("/logout")
            let query = #"{"device_keys":{"\#(alice.id)":[]}}"#
            func known() async throws -> JSONValue? {
                try await bob.post("/keys/query", query)["device_keys"]?[alice.id]
            }
            #expect(try await known()?["ASLEEP"]?["dehydrated"] == true)
            #expect(try await bob.claim("ASLEEP", of: alice.id) == "signed_curve25519:1")
            #expect(try await bob.claim("ASLEEP", of: alice.id) == "signed_curve25519:F")
            for text in 0..<105 {
                try await bob.put(
                    "/sendToDevice/m.test/\(text)",
                    #"{"messages":{"\#(alice.id)":{"ASLEEP":{"text":\#(text)}}}}"#
                )
            }
            let back = try await alice.secondDevice()
            let found = try await back.asleep("GET").expect(200)
            #expect(found["device_id"] == "ASLEEP" && found["device_data"]?["algorithm"] == "a")
            // Twice, for whoever wakes it up may be cut off.
            for _ in 0..<2 {
                var (heard, next): ([Int64], JSONValue?) = ([], nil)
                while heard.count < 105 {
                    let body = next.map { #"{"next_batch":"\#($0.string ?? "")"}"# } ?? "{}"
                    let answer = try await back.asleep("POST", "/ASLEEP/events", body).expect(200)
                    let events = try #require(answer["events"]?.elements)
                    try #require(!events.isEmpty)
                    heard += events.compactMap { $0["content"]?["text"]?.integer }
                    next = answer["next_batch"]
                }
                #expect(heard == Array(0..<105))
                let end = #"{"next_batch":"\#(next?.string ?? "")"}"#
                let answer = try await back.asleep("POST", "/ASLEEP/events", end).expect(200)
                #expect(answer["events"]?.elements?.isEmpty == true)
            }
            try await back.asleep("POST", "/OTHER/events", "{}").expect(403, "M_FORBIDDEN")
            #expect(try await back.asleep("DELETE").expect(200)["device_id"] == "ASLEEP")
            #expect(try await known()?["ASLEEP"] == nil)
        }
    }
}
