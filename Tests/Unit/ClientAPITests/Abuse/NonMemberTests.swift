import GatewayTestSupport
import HTTPService
import MatrixModel
import Primitives
import Testing

/// A test fixture with a room and a former moderator who, before leaving, created everything that
/// could be abused later.
private struct AbandonedRoom {
    let owner: TestUser
    let outsider: TestUser
    let accomplice: TestUser
    let room: String
    let events: [String]
    let alias: String
    static let key = SigningKey(version: "0", seed: [UInt8](repeating: 3, count: 32))!

    init(_ server: TestServer, version: RoomVersion, number: Int) async throws {
        owner = try await server.user("owner\(number)")
        outsider = try await server.user("outsider\(number)")
        accomplice = try await server.user("accomplice\(number)")
        let creator = version.creatorsAreAboveLevels ? "" : #""\#(owner.id)":100,"#
        let levels = #"{"users":{\#(creator)"\#(outsider.id)":99},"events":{}}"#
        room = try await owner.createRoom(
            #"{"room_version":"\#(version.identifier)","invite":["\#(outsider.id)"],"#
                + #""power_level_content_override":\#(levels)}"#
        )
        try await outsider.post("/join/\(room)")
        events = [try await owner.say("a", in: room), try await outsider.say("b", in: room)]
        alias = "%23room\(number):\(TestServer.name)"
        try await outsider.put("/directory/room/\(alias)", #"{"room_id":"\#(room)"}"#)
        // The server rejects this request. Otherwise the key would authorise forged invitations.
        _ = try await outsider.ask("PUT", path("state/m.room.third_party_invite/t"), Self.publicKey)
    }

    static var publicKey: String { #"{"public_key":"\#(Base64.encode(key.publicKey))"}"# }

    func path(_ rest: String) -> String { "/rooms/\(room)/\(rest)" }

    /// Removes the outsider from the room and gives them the membership `state`.
    func setOutsider(_ state: String) async throws {
        let target = #"{"user_id":"\#(outsider.id)"}"#
        try await owner.post(path(state == "ban" ? "ban" : "kick"), target)
        if state == "invite" { try await owner.post(path("invite"), target) }
        if state == "knock" {
            try await owner.put(path("state/m.room.join_rules"), #"{"join_rule":"knock"}"#)
            try await outsider.post("/knock/\(room)")
        }
    }

    /// Returns member event content with a correctly signed third-party invitation for `target`.
    func forgedInvite(_ target: String) throws -> String {
        let fields = #""mxid":"\#(target)","token":"t""#
        let signature = Base64.encode(try Self.key.sign(Array("{\(fields)}".utf8)))
        let signed = #"{\#(fields),"signatures":{"x":{"ed25519:0":"\#(signature)"}}}"#
        return #"{"membership":"invite","third_party_invite":{"signed":\#(signed)}}"#
    }

    /// Returns everything that the owner can observe, except the outsider's own member events.
    func snapshot() async throws -> [JSONValue] {
        func isOwnMembership(_ event: JSONValue) -> Bool {
            event["type"] == "m.room.member" && event["state_key"]?.string == outsider.id
                && event["sender"]?.string == outsider.id
        }
        let timeline = try await owner.get(path("messages?dir=f&limit=1000"))["chunk"]?.elements
        var observed = try #require(timeline).filter { !isOwnMembership($0) }.map { event in
            var event = event
            event["age"] = nil
            event["unsigned"]?["age"] = nil
            return event
        }
        for event in events {
            let relations = "/_matrix/client/v1" + path("relations/\(event)")
            observed.append(try await owner.server.ask("GET", relations, token: owner.token).json)
        }
        observed.append(try await owner.get(path("aliases")))
        observed.append(try await owner.get("/directory/list/room/\(room)"))
        observed.append(try await owner.get("/sync")["rooms"]?["join"]?[room]?["ephemeral"] ?? nil)
        return observed
    }

    /// Returns a path and a body for every combination of the values that `template` can take.
    func requests(_ template: String, _ random: inout SeededGenerator) throws -> [(String, String)]
    {
        let users = [owner.id, outsider.id, accomplice.id]
        let types = [
            "m.room.member", "m.room.message", "m.room.redaction", "m.room.aliases",
            "m.room.create",
            "m.room.power_levels", "m.room.third_party_invite", "m.room.join_rules",
        ]
        let values: [String: [String]] = [
            "roomId": [room], "roomIdOrAlias": [room],
            "roomAlias": [alias, "%23new" + alias.dropFirst(3)],
            "userId": [outsider.id], "eventId": events, "eventType": types,
            "stateKey": users + [TestServer.name], "receiptType": ["m.read"],
            "txnId": ["t\(random.next())"],
        ]
        var paths = [template]
        for (name, choices) in values.sorted(by: { $0.key < $1.key })
        where template.contains("{\(name)}") {
            paths = paths.flatMap { path in choices.map { path.replacing("{\(name)}", with: $0) } }
        }
        return try paths.flatMap { path in
            let path =
                path.utf8.contains(UInt8(ascii: "{")) ? path.replacing(/\{\w+\}/, with: "x") : path
            guard let target = users.first(where: { path.hasSuffix("m.room.member/" + $0) }) else {
                return [(path, body(users.randomElement(using: &random)!, "invite", &random))]
            }
            let memberships = ["invite", "knock", "leave", "ban", "join"].shuffled(using: &random)
            return [(path, try forgedInvite(target))]
                + memberships.map { (path, body(target, $0, &random)) }
        }
    }

    /// Returns a body that is valid for most routes, with a random selection of fields that the
    /// rules trust.
    private func body(
        _ user: String,
        _ membership: String,
        _ random: inout SeededGenerator
    ) -> String {
        let event = events.randomElement(using: &random)!
        let relation = ["m.thread", "m.annotation", "m.replace"].randomElement(using: &random)!
        let optional = [
            #""m.relates_to":{"rel_type":"\#(relation)","event_id":"\#(event)","key":"k"}"#,
            #""join_authorised_via_users_server":"\#(owner.id)""#,
        ].filter { _ in Bool.random(using: &random) }
        let fields = [
            #""user_id":"\#(user)","membership":"\#(membership)","room_id":"\#(room)""#,
            #""redacts":"\#(event)","m.read":"\#(event)","typing":true,"visibility":"public""#,
            #""new_version":"11","aliases":[],"join_rule":"public","reason":"r""#,
            #""msgtype":"m.text","body":"b""#,
        ]
        return "{" + (fields + optional).joined(separator: ",") + "}"
    }
}

/// Tests that a user who is not joined to a room cannot change it.
@Suite("Users who are not joined to a room")
struct NonMemberTests {
    /// Every route that can change something and that names a room, in its latest API version.
    private let routes = TestServer.routes.filter {
        $0.method != .get && $0.template.contains("{room") && !$0.template.contains("/r0/")
    }

    @Test(
        "A non-member's requests change nothing in the room except the user's own membership",
        arguments: RoomVersion.allCases
    )
    func property(version: RoomVersion) async throws {
        try await TestServer.run { server in
            var random = SeededGenerator(seed: UInt64(version.identifier) ?? 0)
            let states = ["ban", "leave", "invite"] + (version.hasKnocking ? ["knock"] : [])
            let own = /\/(join|leave|knock)\b|m\.room\.member\/@outsider/
            let join = /\/join\b/
            for (number, state) in states.enumerated() {
                let scene = try await AbandonedRoom(server, version: version, number: number)
                try await scene.setOutsider(state)
                let before = try await scene.snapshot()
                var requests: [(method: String, path: String, body: String)] = []
                for route in routes {
                    requests += try scene.requests(route.template, &random).map {
                        (route.method.name, $0, $1)
                    }
                }
                // Requests about the user's own membership go last, because they end `state`. An
                // invited user may join, and is then outside the scope of this property.
                requests.shuffle(using: &random)
                let isJoin = { (request: (method: String, path: String, body: String)) in
                    request.path.contains(join)
                        || request.path.contains(own) && request.body.contains(#":"join""#)
                }
                if state == "invite" { requests.removeAll(where: isJoin) }
                requests =
                    requests.filter { !$0.path.contains(own) }
                    + requests.filter { $0.path.contains(own) }
                #expect(requests.count > 70)
                var accepted: [String] = []
                for (method, path, body) in requests {
                    let response = try await server.ask(
                        method,
                        path,
                        body,
                        token: scene.outsider.token
                    )
                    #expect(response.status < 500, "\(method) \(path)")
                    if response.status == 200 { accepted.append("\(method) \(path)") }
                }
                let isUnchanged = try await scene.snapshot() == before
                #expect(isUnchanged, "membership \(state); accepted requests: \(accepted)")
                let members = try await scene.owner.get(scene.path("joined_members"))["joined"]
                #expect(members?.members?.map(\.key) == [scene.owner.id])
            }
        }
    }

    @Test("A member cannot use the fields that the authorization rules reserve for servers")
    func serverOnlyFields() async throws {
        try await TestServer.run { server in
            let scene = try await AbandonedRoom(server, version: .v5, number: 0)
            let type = "m.room.third_party_invite"
            for path in ["state/\(type)/t", "send/\(type)/1"] {
                try await scene.outsider.ask("PUT", scene.path(path), AbandonedRoom.publicKey)
                    .expect(403, "M_FORBIDDEN")
            }
            try await scene.outsider.ask(
                "PUT",
                scene.path("state/m.room.member/\(scene.owner.id)"),
                try scene.forgedInvite(scene.owner.id)
            ).expect(403, "M_FORBIDDEN")
            let state = #"{"initial_state":[{"type":"\#(type)","content":{}}]}"#
            try await scene.owner.ask("POST", "/createRoom", state).expect(400)

            try await scene.owner.post(
                scene.path("invite"),
                #"{"user_id":"\#(scene.accomplice.id)"}"#
            )
            try await scene.accomplice.post(scene.path("join"))
            let aliases = scene.path("state/m.room.aliases/\(TestServer.name)")
            try await scene.accomplice.ask("PUT", aliases, "{}").expect(403, "M_FORBIDDEN")
            try await scene.owner.put(aliases, "{}")
        }
    }

    @Test("The creator of an alias can release it after the last member has left")
    func aliasOfEmptyRoom() async throws {
        try await TestServer.run { server in
            let scene = try await AbandonedRoom(server, version: .v11, number: 0)
            try await scene.setOutsider("leave")
            try await scene.outsider.ask("DELETE", "/directory/room/\(scene.alias)").expect(403)
            try await scene.owner.post(scene.path("leave"))
            try await scene.outsider.ask("DELETE", "/directory/room/\(scene.alias)").expect(200)
        }
    }
}
