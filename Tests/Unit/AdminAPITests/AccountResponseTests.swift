import AdminProtocol
import MatrixModel
import Testing

/// Tests that the CLI's decoding and re-encoding of a response preserves its JSON form.
@Suite("Admin responses for accounts, access and auditing")
struct AccountResponseTests {
    private func expectRoundTrip<Request, Response>(
        _ key: CommandKey<Request, Response>,
        _ value: JSONValue
    ) throws {
        #expect(JSONValue(encoding: try value.decode(Response.self, isReply: true)) == value)
    }

    @Test("Null, absent, empty, nested and flattened fields are preserved")
    func fields() throws {
        try expectRoundTrip(
            \.accessExplain,
            [
                "permission": "p", "description": "d", "allowed": "no", "reason": "r",
                "user_id": "@a:b", "role": "user", "group_provider": nil, "provisioned_by": "",
                "note": nil,
            ]
        )
        try expectRoundTrip(\.accessList, ["rules": [], "client_address": "::1"])
        let entry: JSONValue = [
            "number": 1, "time": "t", "action": "a", "outcome": "o", "actor": "", "time": "u",
        ]
        try expectRoundTrip(\.auditList, ["entries": [entry], "next_before": nil])
        try expectRoundTrip(
            \.auditStatus,
            [
                "entries": 2, "last_signed_entry": 1, "verification_key": "k",
                "syslog": ["receiver": "r", "last_delivered_entry": 0, "error": "e"],
            ]
        )
    }

    @Test("A deactivation returns either its result or an approval request")
    func approval() throws {
        try expectRoundTrip(\.userDeactivate, ["user_id": "@a:b"])
        try expectRoundTrip(
            \.userDeactivate,
            ["user_id": "@a:b", "erasure": "destroyed", "pending_nodes": [2, 3]]
        )
        try expectRoundTrip(
            \.userDeactivate,
            [
                "id": "1", "action": "erasure", "target": "@a:b", "state": "pending",
                "requested_by": "@c:b",
                "requested_at": 1, "expires_at": 2, "approvers": [], "next_step": "n",
            ]
        )
    }
}

@Suite("Typed fields of responses")
struct TypedFieldTests {
    private static let approval: JSONValue = [
        "id": "1", "action": "erasure", "target": "@a:b", "state": "approved",
        "requested_by": "@c:b", "requested_at": 1, "expires_at": nil,
    ]

    @Test("An enum is encoded as its raw value, and any other value is rejected")
    func choice() throws {
        let decoded = try Self.approval.decode(ApprovalResponse.self, isReply: true)
        #expect(decoded.state == .approved && JSONValue(encoding: decoded) == Self.approval)
        for state: JSONValue in ["other", 1, [], [:]] {
            var value = Self.approval
            value["state"] = state
            #expect(throws: AdminFailure.self) {
                try value.decode(ApprovalResponse.self, isReply: true)
            }
        }
    }

    @Test("An invalid Matrix identifier is rejected")
    func identifier() {
        for id: JSONValue in ["a", "", 1, [:]] {
            let value: JSONValue = ["user_id": id]
            #expect(throws: AdminFailure.self) {
                try value.decode(DeactivationResponse.self, isReply: true)
            }
        }
    }
}
