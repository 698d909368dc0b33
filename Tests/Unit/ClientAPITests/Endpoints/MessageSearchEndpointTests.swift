import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of the request validation of `POST /search`.
@Suite("Message search endpoint")
struct MessageSearchEndpointTests {
    private func body(_ criteria: String) -> String {
        #"{"search_categories":{"room_events":{\#(criteria)}}}"#
    }

    @Test("Valid criteria find a message, and each invalid field is rejected")
    func validation() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            let event = try await alice.say("green tea", in: room)
            let found = try await alice.post("/search", body(#""search_term":"tea""#))
            let results = found["search_categories"]?["room_events"]?["results"]?.elements
            #expect(results?.map { $0["result"]?["event_id"]?.string } == [event])
            let invalid = [
                #""keys":["content.url"]"#, #""keys":"content.body""#, #""order_by":"oldest""#,
                #""filter":[]"#, #""filter":{"limit":-1}"#, #""filter":{"rooms":["x"]}"#,
                #""event_context":{"before_limit":-1}"#, #""include_state":1"#,
                #""groupings":{"group_by":["sender"]}"#, #""groupings":{"group_by":[{"key":"x"}]}"#,
            ]
            for field in invalid {
                try await alice.ask("POST", "/search", body(#""search_term":"tea","# + field))
                    .expect(400)
            }
            let long = String(repeating: "a", count: 1_025)
            for request in ["{}", body(""), body(#""search_term":"\#(long)""#)] {
                try await alice.ask("POST", "/search", request).expect(400)
            }
            try await alice.ask("POST", "/search?next_batch=x", body(#""search_term":"tea""#))
                .expect(400)
        }
    }
}
