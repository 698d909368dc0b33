import GatewayTestSupport
import MatrixModel
import Testing

@Suite("Invitation blocking")
struct InviteBlockingTests {
    private func configure(_ content: String, for user: TestUser) async throws {
        try await user.put("/user/\(user.id)/account_data/m.invite_permission_config", content)
    }

    @Test("Every way to invite a user is refused exactly while the default action is block")
    func refusal() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            for action in [#""block""#, #""allow""#, "1", "null"] {
                try await configure(#"{"default_action":\#(action)}"#, for: bob)
                let room = "/rooms/\(try await alice.createRoom())"
                for (method, path, body) in [
                    ("POST", "/createRoom", #"{"invite":["\#(bob.id)"]}"#),
                    ("POST", "\(room)/invite", #"{"user_id":"\#(bob.id)"}"#),
                    ("PUT", "\(room)/state/m.room.member/\(bob.id)", #"{"membership":"invite"}"#),
                ] {
                    let response = try await alice.ask(method, path, body)
                    if action == #""block""# {
                        response.expect(403, "M_INVITE_BLOCKED")
                    } else {
                        response.expect(200)
                    }
                }
            }
        }
    }

    @Test("Both kinds of sync omit an earlier invitation while invitations are blocked")
    func sync() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"invite":["\#(bob.id)"]}"#)
            for isShown in [true, false, true] {
                try await configure(isShown ? "{}" : #"{"default_action":"block"}"#, for: bob)
                let classic = try await bob.get("/sync")["rooms"]?["invite"]?[room]
                #expect((classic?.members != nil) == isShown)
                let sliding = try await server.ask(
                    "POST",
                    "/_matrix/client/unstable/org.matrix.simplified_msc3575/sync",
                    #"{"lists":{"a":{"timeline_limit":1,"required_state":[]}}}"#,
                    token: bob.token
                ).expect(200)
                #expect(sliding["lists"]?["a"]?["count"]?.integer == (isShown ? 1 : 0))
            }
        }
    }
}
