import GatewayTestSupport
import Homeserver
import MatrixModel
import Testing

private let path = "/_matrix/client/unstable/org.matrix.msc3814.v1/dehydrated_device"

extension TestUser {
    func dehydratedDeviceRequest(
        _ method: String,
        _ rest: String = "",
        _ body: String? = nil
    ) async throws -> TestResponse {
        try await server.ask(method, path + rest, body, token: token)
    }

    func dehydrate(_ device: String) async throws {
        let response = try await dehydratedDeviceRequest("PUT", "", dehydrated(device)).expect(200)
        #expect(response["device_id"]?.string == device)
    }
}

/// Tests of dehydrated devices (MSC3814).
@Suite("Dehydrated devices")
struct DehydratedDeviceTests {
    @Test("A dehydrated device stores to-device messages while its user has no other device")
    func dehydratedDeviceRequest() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            try await alice.dehydratedDeviceRequest("GET").expect(404, "M_NOT_FOUND")
            try await alice.dehydratedDeviceRequest("DELETE").expect(404, "M_NOT_FOUND")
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
            let found = try await back.dehydratedDeviceRequest("GET").expect(200)
            #expect(found["device_id"] == "ASLEEP" && found["device_data"]?["algorithm"] == "a")
            // The events can be read twice, because the rehydrating client may be interrupted.
            for _ in 0..<2 {
                var (received, next): ([Int64], JSONValue?) = ([], nil)
                while received.count < 105 {
                    let body = next.map { #"{"next_batch":"\#($0.string ?? "")"}"# } ?? "{}"
                    let response = try await back.dehydratedDeviceRequest(
                        "POST",
                        "/ASLEEP/events",
                        body
                    ).expect(200)
                    let events = try #require(response["events"]?.elements)
                    try #require(!events.isEmpty)
                    received += events.compactMap { $0["content"]?["text"]?.integer }
                    next = response["next_batch"]
                }
                #expect(received == Array(0..<105))
                let end = #"{"next_batch":"\#(next?.string ?? "")"}"#
                let response = try await back.dehydratedDeviceRequest("POST", "/ASLEEP/events", end)
                    .expect(200)
                #expect(response["events"]?.elements?.isEmpty == true)
            }
            try await back.dehydratedDeviceRequest("POST", "/OTHER/events", "{}").expect(
                403,
                "M_FORBIDDEN"
            )
            #expect(
                try await back.dehydratedDeviceRequest("DELETE").expect(200)["device_id"]
                    == "ASLEEP"
            )
            #expect(try await known()?["ASLEEP"] == nil)
        }
    }
}
