import AdminProtocol
import MatrixModel
import Testing

/// Tests the optional sections of the result of `status`.
@Suite("Status responses")
struct StatusResponseTests {
    @Test(
        "Decoding and encoding preserve absent sections, nulls and the order of fields",
        arguments: [
            #"{"ready":false,"reasons":["replaying"],"replay":{"entries":9,"entries_remaining":1}}"#,
            #"{"ready":true,"reasons":[],"backup":{"error":"failed"}}"#,
            """
            {"ready":true,"reasons":[],"backup":{"healthy":false,"window_days":30,"content_removal":\
            {"from_nodes_within_seconds":1,"from_targets_within_seconds":2},"targets":[]}}
            """,
            """
            {"ready":false,"reasons":[],"cluster":{"node":"a","nodes":3,"nodes_up":1,\
            "partitions":4,"partitions_available":null,"partitions_led":0,"failure_tolerance":null}}
            """,
        ]
    )
    func roundTrip(json: String) throws {
        let status = try JSONValue(adminText: json).decode(StatusResponse.self, isReply: true)
        #expect(JSONValue(encoding: status).json() == json)
    }
}
