import Configuration
import Accounts
import GatewayCore
import GatewayTestSupport
import Homeserver
import IdentityProviders
import MatrixModel
import Primitives
import Testing

/// Tests that text that is expensive to process and oversized identifiers are rejected.
@Suite("Hostile text and oversized identifiers")
struct HostileTextTests {
    private let marks = "x" + String(repeating: "\u{301}", count: 31)
    private let long = String(repeating: "a", count: 256)

    @Test("A long run of combining marks is rejected in JSON, paths, queries, headers and forms")
    func combiningMarks() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let encoded = form(["": marks]).dropFirst()
            let escaped = String(repeating: #"\u0301"#, count: 31)
            try await alice.ask("POST", "/createRoom", #"{"name":"\#(marks)"}"#)
                .expect(400, "M_BAD_JSON")
            try await alice.ask("PUT", "/user/\(alice.id)/account_data/\(encoded)", "{}")
                .expect(400, "M_INVALID_PARAM")
            for query in [
                "a=\(encoded)", "\(encoded)=a", form(["filter": #"{"a":"\#(escaped)"}"#]),
            ] {
                try await alice.ask("GET", "/sync?\(query)").expect(400, "M_INVALID_PARAM")
            }
            try await server.ask("GET", "/_matrix/client/versions", fields: ["Cookie: \(marks)"])
                .expect(400, "M_INVALID_PARAM")
            let device = "/_matrix/client/unstable/warbler/device"
            try await server.ask("POST", device, "client_id=warbler&a=b").expect(200)
            try await server.ask("POST", device, "client_id=warbler&\(encoded)=b").expect(400)
        }
    }

    @Test("The check for duplicate reactions reads at most 64 earlier annotations")
    func reactionScan() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let event = try await alice.say("hello", in: room)
            let body =
                #"{"m.relates_to":{"rel_type":"m.annotation","event_id":"\#(event)","key":"k"}}"#
            try await alice.put("/rooms/\(room)/send/m.reaction/first", body)
            try await alice.ask("PUT", "/rooms/\(room)/send/m.reaction/second", body).expect(400)
            for number in 0..<64 { try await alice.put("/rooms/\(room)/send/t\(number)/a", body) }
            try await alice.put("/rooms/\(room)/send/m.reaction/third", body)
        }
    }

    @Test("A name from LDAP or OpenID Connect with a long run of combining marks is discarded")
    func providerNames() {
        let user = ExternalUser(subject: "1", name: marks, displayName: marks)
        #expect(user?.subject == "1" && user?.name == nil && user?.displayName == nil)
    }

    @Test("A passkey ID of more than 1,023 bytes is rejected")
    func passkeyID() async throws {
        try await TestServer.run { server in
            _ = try await server.user("alice")
            var browser = Browser(server)
            try await browser.logIn("alice")
            for (count, status) in [(1_023, 200), (1_024, 400)] {
                let id = Base64.encode([UInt8](repeating: 1, count: count), urlSafe: true)
                try await browser.send(["do": "removePasskey", "passkey": id], to: "account")
                browser.page.expect(status)
            }
        }
    }

    @Test("A provider name or an erasure subject of more than 255 bytes is rejected as too large")
    func adminArguments() async throws {
        try await TestServer.run({ $0.policies.server.secondFactorFor = .noUsers }) { server in
            let owner = try await server.user("olga", as: .owner)
            _ = try await server.user("alice")
            let roles = RoleAdministration(server.accounts, by: UserID(trusted: owner.id))
            let erasure = try await roles.requestErasure(user: "alice")
            // A value of 255 bytes passes the length check, and then fails for another reason.
            for count in [255, 256] {
                let text = String(long.prefix(count))
                let link = await #expect(throws: MatrixError.self) {
                    try await AccountAdministration(server.accounts).link("alice", text, "1", true)
                }
                #expect(link?.code == (count == 255 ? .invalidParam : .tooLarge))
                let approval = await #expect(throws: MatrixError.self) {
                    try await roles.approve(erasure, of: text)
                }
                #expect((approval?.code == .tooLarge) == (count == 256))
            }
        }
    }

    @Test("An oversized identifier or list is rejected before it reaches a command")
    func identifiers() async throws {
        try await TestServer.run { server in
            let scene = try await Scene(server, number: 0)
            let (me, room, auth) = (scene.alice.id, scene.room, scene.auth(scene.alice))
            let event = try await scene.alice.say("hello", in: room)
            try await scene.alice.post("/room_keys/version", #"{"algorithm":"a","auth_data":{}}"#)
            let creators = (0...100).map { #""@u\#($0):t""# }.joined(separator: ",")
            let signatures = (0...2_000).map { #""k\#($0)":"""# }.joined(separator: ",")
            let key = String(repeating: long, count: 5)
            let reaction = #"{"rel_type":"m.annotation","event_id":"\#(event)","key":"\#(key)"}"#
            let requests = [
                ("PUT", "/sendToDevice/t/1", #"{"messages":{"\#(me)":{"\#(long)":{}}}}"#),
                ("PUT", "/sendToDevice/t/2", #"{"messages":{"@\#(long):t":{"*":{}}}}"#),
                ("POST", "/keys/claim", #"{"one_time_keys":{"@\#(long):t":{"D":"a"}}}"#),
                ("POST", "/keys/claim", #"{"one_time_keys":{"\#(me)":{"\#(long)":"a"}}}"#),
                ("POST", "/keys/claim", #"{"one_time_keys":{"\#(me)":{"D":"\#(long)"}}}"#),
                ("POST", "/keys/query", #"{"device_keys":{"\#(me)":["\#(long)"]}}"#),
                ("POST", "/keys/signatures/upload", #"{"@\#(long):t":{"D":{}}}"#),
                (
                    "POST", "/keys/signatures/upload",
                    #"{"\#(me)":{"D":{"signatures":{"\#(me)":{\#(signatures)}}}}}"#
                ),
                ("POST", "/delete_devices", #"{"devices":["\#(long)"],\#(auth)}"#),
                ("DELETE", "/devices/\(long)", "{\(auth)}"),
                ("PUT", "/devices/\(long)", #"{"display_name":"a"}"#),
                ("DELETE", "/room_keys/keys/!a:t/\(long)?version=1", "{}"),
                ("PUT", "/rooms/\(room)/send/m.room.redaction/1", #"{"redacts":"$\#(long)"}"#),
                ("PUT", "/rooms/\(room)/send/m.reaction/1", #"{"m.relates_to":\#(reaction)}"#),
                (
                    "PUT", "/rooms/\(room)/state/m.room.member/\(scene.bob.id)",
                    #"{"membership":"invite","displayname":"\#(key)"}"#
                ),
                ("POST", "/createRoom", #"{"creation_content":{"type":"\#(long)"}}"#),
                (
                    "POST", "/rooms/\(room)/upgrade",
                    #"{"new_version":"12","additional_creators":[\#(creators)]}"#
                ),
            ]
            let fallbacks = (0...20).map { #""a:\#($0)":"k","# }.joined()
            let device = scene.alice.dehydrated("D")
                .replacing(#""fallback_keys":{"#, with: #""fallback_keys":{"# + fallbacks)
            try await scene.alice.dehydratedDeviceRequest("PUT", "", device).expect(413)
            await #expect(throws: MatrixError.self) {
                try await AccountAdministration(server.accounts)
                    .create("carol", password: "horse battery staple", displayName: key)
            }
            for (method, path, body) in requests {
                let response = try await scene.alice.ask(method, path, body)
                #expect(
                    [400, 413].contains(response.status),
                    "\(method) \(path) \(body.prefix(60))"
                )
            }
        }
    }
}
