import Accounts
import GatewayCore
import GatewayTestSupport
import HTTPService
import Homeserver
import IdentityProviders
import MatrixModel
import Platform
import Primitives
import Testing

/// A test fixture with two users and a room for a single request, so that requests do not interfere
/// with each other.
struct Scene: Sendable {
    let server: TestServer
    /// The creator of the room, and the default sender of the request.
    let alice: TestUser
    /// A user who is not in the room.
    let bob: TestUser
    /// The ID of a public room.
    let room: String
    let number: Int

    init(_ server: TestServer, number: Int) async throws {
        self.server = server
        self.number = number
        alice = try await server.user("alice\(number)")
        bob = try await server.user("bob\(number)")
        room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
    }

    var bobAsTarget: String { #"{"user_id":"\#(bob.id)"}"# }

    /// Returns the `auth` field with which `user` completes user-interactive authentication.
    func auth(_ user: TestUser) -> String {
        let name = user.id.dropFirst().prefix { $0 != ":" }
        let login =
            #""type":"m.login.password","identifier":{"type":"m.id.user","user":"\#(name)"}"#
        return #""auth":{\#(login),"password":"secret-\#(name)"}"#
    }

    /// Returns a request in which an administrator restricts Bob's account.
    func moderation(_ body: String) async throws -> ReadyRequest {
        let caller = try await server.user("adam\(number)", as: .administrator).withCLILogin()
        return ReadyRequest(pathParameters: ["userId": bob.id], body: body, caller: caller)
    }

    func device(of user: TestUser) async throws -> String {
        try await user.get("/account/whoami")["device_id"]?.string ?? ""
    }

    /// Logs Alice in on a second device and returns its ID.
    func login() async throws -> String {
        let name = alice.id.dropFirst().prefix { $0 != ":" }
        return try await server.ask(
            "POST",
            "/_matrix/client/v3/login",
            #"{"type":"m.login.password","user":"\#(name)","password":"secret-\#(name)"}"#
        ).expect(200)["device_id"]?.string ?? ""
    }
}

/// A fully prepared request that succeeds on a server that accepts proposals.
struct ReadyRequest: Sendable {
    /// The values of the path parameters.
    var pathParameters: [String: String] = [:]
    var body: String? = "{}"
    /// The sender of the request, or nil for the scene's Alice.
    var caller: TestUser?
    var query = ""
    /// Additional header lines.
    var fields: [String] = []

    func path(_ template: String) -> String {
        pathParameters.reduce(template) { $0.replacing("{\($1.key)}", with: $1.value) } + query
    }
}

/// A table with one prepared request for each endpoint other than GET, keyed by method and path
/// without the API prefix.
enum ReadyRequests {
    typealias Make = @Sendable (Scene) async throws -> ReadyRequest

    static let all: [String: Make] =
        sessions.merging(accounts, uniquingKeysWith: twice)
        .merging(oauth, uniquingKeysWith: twice)
        .merging(rooms, uniquingKeysWith: twice)
        .merging(timelines, uniquingKeysWith: twice)
        .merging(directory, uniquingKeysWith: twice)
        .merging(userData, uniquingKeysWith: twice)
        .merging(deviceKeys, uniquingKeysWith: twice)
        .merging(keyBackups, uniquingKeysWith: twice)
        .merging(media, uniquingKeysWith: twice)

    private static func twice(_: Make, _: Make) -> Make { fatalError("one endpoint, one request") }

    /// The endpoints that write nothing to the log, each with the reason why it may still return
    /// 200.
    static let unlogged: [String: String] = [
        "PUT /rooms/{roomId}/typing/{userId}": "typing is held in the feed and is not durable",
        "PUT /presence/{userId}/status": "presence is in no log",
        "POST /publicRooms": "a search: it reads",
        "POST /warbler/clients": "a client's ID is its registration",
        "POST /warbler/device": "a code proves itself",
        "POST /keys/query": "it reads",
        "POST /user_directory/search": "it reads",
        "POST /search": "it reads",
        "POST /org.matrix.msc3814.v1/dehydrated_device/{deviceId}/events": "it reads",
        "POST /org.matrix.simplified_msc3575/sync": "it reads",
    ]

    private static let oauth: [String: Make] = [
        "POST /warbler/clients": { _ in
            ReadyRequest(
                body: #"{"client_uri":"https://a.org","redirect_uris":["https://a.org/"]}"#
            )
        },
        "POST /warbler/login": { scene in
            var browser = Browser(scene.server)
            try await browser.open(try await OAuthApp(at: scene.server).request())
            let name = "alice\(scene.number)"
            let formFields = ["login": browser.hidden, "user": name, "password": "secret-\(name)"]
            return ReadyRequest(body: form(formFields), fields: ["Cookie: \(browser.cookie)"])
        },
        "POST /warbler/register": { scene in
            var browser = Browser(scene.server)
            try await browser.open(try await OAuthApp(at: scene.server).request())
            let formFields = [
                "login": browser.hidden, "answer": "register", "user": "carol\(scene.number)",
                "password": "horse battery staple",
            ]
            return ReadyRequest(body: form(formFields), fields: ["Cookie: \(browser.cookie)"])
        },
        "POST /warbler/account": { scene in
            var browser = Browser(scene.server)
            try await browser.logIn("alice\(scene.number)")
            return ReadyRequest(
                body: form(["do": "newRecoveryCodes"]),
                fields: ["Cookie: \(browser.cookie)"]
            )
        },
        "POST /warbler/unsubscribe": { scene in
            let account = try await scene.server.gateway.account(UserID(trusted: scene.alice.id))
            let token = DigestSubscriptions(scene.server.accounts).token(for: try #require(account))
            return ReadyRequest(body: "List-Unsubscribe=One-Click", query: "?token=" + token)
        },
        "POST /warbler/link": { scene in
            let accounts = AccountAdministration(scene.server.accounts)
            let link = try await accounts.invite("dave\(scene.number)")
            var browser = Browser(scene.server)
            let text = String(link.drop { $0 != "=" }.dropFirst())
            try await browser.open(["token": text], at: "link")
            return ReadyRequest(
                body: form(["token": text, "password": "horse battery staple"]),
                fields: ["Cookie: \(browser.cookie)"]
            )
        },
        "POST /warbler/reset": { scene in
            let roles = RoleAdministration(scene.server.accounts, by: nil)
            let link = try await ResetLinks(roles.accounts).create(
                .password,
                for: "alice\(scene.number)",
                as: roles
            )
            var browser = Browser(scene.server)
            let token = String(link.drop { $0 != "=" }.dropFirst())
            try await browser.open(["token": token], at: "reset")
            return ReadyRequest(
                body: form(["login": token, "password": "horse battery staple"]),
                fields: ["Cookie: \(browser.cookie)"]
            )
        },
        "POST /warbler/logout/{provider}": { scene in
            let provider = scene.server.gateway.settings.openIDProviders[0]
            let accounts = AccountAdministration(scene.server.accounts)
            let subject = "s\(scene.number)"
            _ = try await accounts.link("alice\(scene.number)", provider.id, subject, true)
            let token = IdentityProvider.logoutToken(
                of: subject,
                by: provider.issuer,
                named: subject,
                now: Int64(WallTime.now.milliseconds / 1_000)
            )
            return ReadyRequest(
                pathParameters: ["provider": provider.id],
                body: form(["logout_token": token])
            )
        },
        "POST /warbler/token": { scene in
            let app = try await OAuthApp(at: scene.server)
            var browser = Browser(scene.server)
            let code = try await browser.authorize(app, "alice\(scene.number)")
            return ReadyRequest(body: form(app.exchange(of: code)))
        },
        "PUT /admin/lock/{userId}": { try await $0.moderation(#"{"locked":true}"#) },
        "PUT /admin/suspend/{userId}": { try await $0.moderation(#"{"suspended":true}"#) },
        "POST /warbler/device": { _ in ReadyRequest(body: "client_id=warbler") },
        "POST /warbler/revoke": { scene in
            ReadyRequest(body: form(["token": try await scene.alice.secondDevice().token]))
        },
    ]

    static let backupKey =
        #"{"first_message_index":1,"forwarded_count":0,"is_verified":true,"session_data":{}}"#

    /// Creates a backup that contains one key, and returns a request for that backup.
    private static func inBackup(
        _ scene: Scene,
        _ body: String,
        _ pathParameters: [String: String] = [:]
    ) async throws -> ReadyRequest {
        let made = try await scene.alice.post(
            "/room_keys/version",
            #"{"algorithm":"a","auth_data":{}}"#
        )
        let version = made["version"]?.string ?? ""
        try await scene.alice.put("/room_keys/keys/!a:t/old?version=\(version)", backupKey)
        return ReadyRequest(
            pathParameters: pathParameters.merging(["version": version]) { $1 },
            body: body,
            query: "?version=\(version)"
        )
    }

    private static let keyBackups: [String: Make] = [
        "POST /room_keys/version": { _ in
            ReadyRequest(body: #"{"algorithm":"a","auth_data":{}}"#)
        },
        "PUT /room_keys/version/{version}": {
            try await inBackup($0, #"{"algorithm":"a","auth_data":{"x":1}}"#)
        },
        "DELETE /room_keys/version/{version}": { try await inBackup($0, "{}") },
        "PUT /room_keys/keys": {
            try await inBackup($0, #"{"rooms":{"!a:t":{"sessions":{"s":\#(backupKey)}}}}"#)
        },
        "PUT /room_keys/keys/{roomId}": {
            try await inBackup($0, #"{"sessions":{"s":\#(backupKey)}}"#, ["roomId": "!a:t"])
        },
        "PUT /room_keys/keys/{roomId}/{sessionId}": {
            try await inBackup($0, backupKey, ["roomId": "!a:t", "sessionId": "s"])
        },
        "DELETE /room_keys/keys": { try await inBackup($0, "{}") },
        "DELETE /room_keys/keys/{roomId}": {
            try await inBackup($0, "{}", ["roomId": "!a:t"])
        },
        "DELETE /room_keys/keys/{roomId}/{sessionId}": {
            try await inBackup($0, "{}", ["roomId": "!a:t", "sessionId": "old"])
        },
    ]

    private static let deviceKeys: [String: Make] = [
        "POST /keys/device_signing/upload": { scene in
            ReadyRequest(body: #"{"master_key":\#(CrossSigningFixture(of: scene.alice).master)}"#)
        },
        "POST /keys/signatures/upload": { scene in
            let vouching = CrossSigningFixture(of: scene.alice)
            try await scene.alice.post("/keys/device_signing/upload", vouching.all)
            try await scene.alice.publish()
            let device = try await scene.alice.device
            let signed = try await vouching.signed(device)
            return ReadyRequest(body: #"{"\#(scene.alice.id)":{"\#(device)":\#(signed)}}"#)
        },
        "POST /keys/upload": { _ in
            ReadyRequest(body: #"{"one_time_keys":{"signed_curve25519:A":{"key":"x"}}}"#)
        },
        "PUT /org.matrix.msc3814.v1/dehydrated_device": {
            ReadyRequest(body: $0.alice.dehydrated("ASLEEP"))
        },
        "DELETE /org.matrix.msc3814.v1/dehydrated_device": { scene in
            try await scene.alice.dehydrate("ASLEEP")
            return ReadyRequest()
        },
        "POST /org.matrix.msc3814.v1/dehydrated_device/{deviceId}/events": { scene in
            try await scene.alice.dehydrate("ASLEEP")
            return ReadyRequest(pathParameters: ["deviceId": "ASLEEP"])
        },
        "POST /org.matrix.simplified_msc3575/sync": { _ in ReadyRequest() },
        "POST /keys/query": { ReadyRequest(body: #"{"device_keys":{"\#($0.alice.id)":[]}}"#) },
        "POST /keys/claim": { scene in
            let keys = #"{"one_time_keys":{"signed_curve25519:A":{"key":"x"}}}"#
            try await scene.bob.post("/keys/upload", keys)
            let device = try await scene.device(of: scene.bob)
            let claim = #"{"\#(device)":"signed_curve25519"}"#
            return ReadyRequest(body: #"{"one_time_keys":{"\#(scene.bob.id)":\#(claim)}}"#)
        },
        "PUT /sendToDevice/{eventType}/{txnId}": { scene in
            ReadyRequest(
                pathParameters: ["eventType": "m.test", "txnId": "t"],
                body: #"{"messages":{"\#(scene.bob.id)":{"*":{}}}}"#
            )
        },
    ]

    private static let sessions: [String: Make] = [
        "POST /login": { scene in
            let name = "alice\(scene.number)"
            return ReadyRequest(
                body: #"{"type":"m.login.password","user":"\#(name)","password":"secret-\#(name)"}"#
            )
        },
        "POST /login/get_token": { ReadyRequest(body: "{\($0.auth($0.alice))}") },
        "POST /refresh": { scene in
            let name = "alice\(scene.number)"
            let login = #""type":"m.login.password","user":"\#(name)","password":"secret-\#(name)""#
            let given = try await scene.server.ask(
                "POST",
                "/_matrix/client/v3/login",
                #"{\#(login),"refresh_token":true}"#
            ).expect(200)
            let token = given["refresh_token"]?.string ?? ""
            return ReadyRequest(body: #"{"refresh_token":"\#(token)"}"#)
        },
        "POST /logout": { _ in ReadyRequest() },
        "POST /logout/all": { _ in ReadyRequest() },
        "POST /user/{userId}/openid/request_token": {
            ReadyRequest(pathParameters: ["userId": $0.alice.id])
        },
    ]

    private static let accounts: [String: Make] = [
        "POST /register": { scene in
            let auth = #""auth":{"type":"m.login.dummy"}"#
            return ReadyRequest(
                body: #"{"username":"new\#(scene.number)","password":"long-enough",\#(auth)}"#
            )
        },
        "POST /account/password": {
            ReadyRequest(body: #"{"new_password":"another-one",\#($0.auth($0.alice))}"#)
        },
        "POST /account/deactivate": { ReadyRequest(body: "{\($0.auth($0.alice))}") },
        "PUT /devices/{deviceId}": { scene in
            ReadyRequest(
                pathParameters: ["deviceId": try await scene.device(of: scene.alice)],
                body: #"{"display_name":"Pot"}"#
            )
        },
        "DELETE /devices/{deviceId}": { scene in
            ReadyRequest(
                pathParameters: ["deviceId": try await scene.login()],
                body: "{\(scene.auth(scene.alice))}"
            )
        },
        "POST /delete_devices": { scene in
            let device = try await scene.login()
            return ReadyRequest(body: #"{"devices":["\#(device)"],\#(scene.auth(scene.alice))}"#)
        },
        "PUT /profile/{userId}/displayname": {
            ReadyRequest(pathParameters: ["userId": $0.alice.id], body: #"{"displayname":"Other"}"#)
        },
        "PUT /profile/{userId}/avatar_url": {
            ReadyRequest(
                pathParameters: ["userId": $0.alice.id],
                body: #"{"avatar_url":"mxc://a/b"}"#
            )
        },
        "PUT /profile/{userId}/{keyName}": {
            ReadyRequest(
                pathParameters: ["userId": $0.alice.id, "keyName": "m.tz"],
                body: #"{"m.tz":"Europe/Vienna"}"#
            )
        },
        "DELETE /profile/{userId}/{keyName}": { scene in
            try await scene.alice.put("/profile/\(scene.alice.id)/m.tz", #"{"m.tz":"UTC"}"#)
            return ReadyRequest(pathParameters: ["userId": scene.alice.id, "keyName": "m.tz"])
        },
        "PUT /presence/{userId}/status": {
            ReadyRequest(pathParameters: ["userId": $0.alice.id], body: #"{"presence":"online"}"#)
        },
    ]

    private static let rooms: [String: Make] = [
        "POST /createRoom": { scene in
            ReadyRequest(
                body: #"{"room_alias_name":"new\#(scene.number)","invite":["\#(scene.bob.id)"]}"#
            )
        },
        "POST /join/{roomIdOrAlias}": {
            ReadyRequest(pathParameters: ["roomIdOrAlias": $0.room], caller: $0.bob)
        },
        "POST /rooms/{roomId}/upgrade": {
            ReadyRequest(pathParameters: ["roomId": $0.room], body: #"{"new_version":"12"}"#)
        },
        "POST /rooms/{roomId}/join": {
            ReadyRequest(pathParameters: ["roomId": $0.room], caller: $0.bob)
        },
        "POST /rooms/{roomId}/leave": { ReadyRequest(pathParameters: ["roomId": $0.room]) },
        "POST /rooms/{roomId}/invite": {
            ReadyRequest(pathParameters: ["roomId": $0.room], body: $0.bobAsTarget)
        },
        "POST /rooms/{roomId}/kick": { scene in
            try await scene.bob.post("/join/\(scene.room)")
            return ReadyRequest(pathParameters: ["roomId": scene.room], body: scene.bobAsTarget)
        },
        "POST /rooms/{roomId}/ban": {
            ReadyRequest(pathParameters: ["roomId": $0.room], body: $0.bobAsTarget)
        },
        "POST /rooms/{roomId}/unban": { scene in
            try await scene.alice.post("/rooms/\(scene.room)/ban", scene.bobAsTarget)
            return ReadyRequest(pathParameters: ["roomId": scene.room], body: scene.bobAsTarget)
        },
        "POST /knock/{roomIdOrAlias}": { scene in
            try await scene.alice.put(
                "/rooms/\(scene.room)/state/m.room.join_rules",
                #"{"join_rule":"knock"}"#
            )
            return ReadyRequest(pathParameters: ["roomIdOrAlias": scene.room], caller: scene.bob)
        },
        "POST /rooms/{roomId}/forget": { scene in
            try await scene.alice.post("/rooms/\(scene.room)/leave")
            return ReadyRequest(pathParameters: ["roomId": scene.room])
        },
    ]

    private static let timelines: [String: Make] = [
        "PUT /org.matrix.msc4140/rooms/{roomId}/delayed_event/{eventType}/{txnId}": {
            ReadyRequest(
                pathParameters: ["roomId": $0.room, "eventType": "m.test", "txnId": "t"],
                body: #"{"delay_ms":3600000,"content":{}}"#
            )
        },
        "POST /org.matrix.msc4140/delayed_events/{delayId}": { scene in
            let id = try await scene.alice.schedule("later", in: scene.room)
            return ReadyRequest(pathParameters: ["delayId": id], body: #"{"action":"cancel"}"#)
        },
        "POST /org.matrix.msc4140/delayed_events/{delayId}/{action}": { scene in
            let id = try await scene.alice.schedule("later", in: scene.room)
            return ReadyRequest(pathParameters: ["delayId": id, "action": "send"])
        },
        "PUT /rooms/{roomId}/send/{eventType}/{txnId}": {
            ReadyRequest(
                pathParameters: ["roomId": $0.room, "eventType": "m.room.message", "txnId": "t"],
                body: #"{"msgtype":"m.text","body":"hello"}"#
            )
        },
        "PUT /rooms/{roomId}/redact/{eventId}/{txnId}": { scene in
            let event = try await scene.alice.say("regret", in: scene.room)
            return ReadyRequest(pathParameters: [
                "roomId": scene.room, "eventId": event, "txnId": "r",
            ])
        },
        "PUT /rooms/{roomId}/state/{eventType}": {
            ReadyRequest(
                pathParameters: ["roomId": $0.room, "eventType": "m.room.topic"],
                body: #"{"topic":"tea"}"#
            )
        },
        "PUT /rooms/{roomId}/state/{eventType}/{stateKey}": {
            ReadyRequest(
                pathParameters: ["roomId": $0.room, "eventType": "org.x", "stateKey": "k"],
                body: #"{"topic":"tea"}"#
            )
        },
        "PUT /rooms/{roomId}/typing/{userId}": {
            ReadyRequest(
                pathParameters: ["roomId": $0.room, "userId": $0.alice.id],
                body: #"{"typing":true,"timeout":1000}"#
            )
        },
        "POST /rooms/{roomId}/receipt/{receiptType}/{eventId}": { scene in
            let event = try await scene.alice.say("read", in: scene.room)
            return ReadyRequest(
                pathParameters: ["roomId": scene.room, "receiptType": "m.read", "eventId": event]
            )
        },
        "POST /rooms/{roomId}/read_markers": { scene in
            let event = try await scene.alice.say("read", in: scene.room)
            return ReadyRequest(
                pathParameters: ["roomId": scene.room],
                body: #"{"m.fully_read":"\#(event)","m.read":"\#(event)"}"#
            )
        },
        "POST /pushers/set": { _ in
            ReadyRequest(
                body: #"{"kind":"http","app_id":"a","pushkey":"k","app_display_name":"A","#
                    + #""device_display_name":"D","lang":"en","#
                    + #""data":{"url":"https://push.example.org/_matrix/push/v1/notify"}}"#
            )
        },
        "POST /users/{userId}/report": {
            ReadyRequest(pathParameters: ["userId": $0.bob.id], body: #"{"reason":"unkind"}"#)
        },
        "POST /rooms/{roomId}/report": {
            ReadyRequest(
                pathParameters: ["roomId": $0.room],
                body: #"{"reason":"unkind"}"#,
                caller: $0.bob
            )
        },
        "POST /rooms/{roomId}/report/{eventId}": { scene in
            let event = try await scene.alice.say("unkind", in: scene.room)
            return ReadyRequest(
                pathParameters: ["roomId": scene.room, "eventId": event],
                body: #"{"reason":"it is"}"#
            )
        },
    ]

    private static let directory: [String: Make] = [
        "PUT /directory/room/{roomAlias}": { scene in
            ReadyRequest(
                pathParameters: ["roomAlias": "%23put\(scene.number):\(TestServer.name)"],
                body: #"{"room_id":"\#(scene.room)"}"#
            )
        },
        "DELETE /directory/room/{roomAlias}": { scene in
            let alias = "%23gone\(scene.number):\(TestServer.name)"
            try await scene.alice.put(
                "/directory/room/\(alias)",
                #"{"room_id":"\#(scene.room)"}"#
            )
            return ReadyRequest(pathParameters: ["roomAlias": alias], body: nil)
        },
        "PUT /directory/list/room/{roomId}": {
            ReadyRequest(pathParameters: ["roomId": $0.room], body: #"{"visibility":"public"}"#)
        },
        "POST /publicRooms": { _ in ReadyRequest() },
        "POST /search": { _ in
            ReadyRequest(body: #"{"search_categories":{"room_events":{"search_term":"a"}}}"#)
        },
        "POST /user_directory/search": { _ in ReadyRequest(body: #"{"search_term":"a"}"#) },
    ]

    private static let media: [String: Make] = [
        "POST /upload": { _ in ReadyRequest(body: "a file", query: "?filename=a") },
        "POST /create": { _ in ReadyRequest(body: nil) },
        "PUT /upload/{serverName}/{mediaId}": { scene in
            let path = "/_matrix/media/v1/create"
            let response = try await scene.server.ask("POST", path, token: scene.alice.token)
                .expect(200)
            let id = response["content_uri"]?.string?.split(separator: "/").last ?? ""
            return ReadyRequest(
                pathParameters: ["serverName": TestServer.name, "mediaId": String(id)],
                body: "a file"
            )
        },
    ]

    private static let userData: [String: Make] = [
        "PUT /user/{userId}/account_data/{type}": {
            ReadyRequest(
                pathParameters: ["userId": $0.alice.id, "type": "m.direct"],
                body: #"{"a":1}"#
            )
        },
        "PUT /user/{userId}/rooms/{roomId}/account_data/{type}": {
            ReadyRequest(
                pathParameters: ["userId": $0.alice.id, "roomId": $0.room, "type": "org.x"],
                body: #"{"a":1}"#
            )
        },
        "PUT /user/{userId}/rooms/{roomId}/tags/{tag}": {
            ReadyRequest(pathParameters: ["userId": $0.alice.id, "roomId": $0.room, "tag": "u.x"])
        },
        "DELETE /user/{userId}/rooms/{roomId}/tags/{tag}": { scene in
            let path = "/user/\(scene.alice.id)/rooms/\(scene.room)/tags/u.x"
            try await scene.alice.put(path, "{}")
            return ReadyRequest(
                pathParameters: ["userId": scene.alice.id, "roomId": scene.room, "tag": "u.x"],
                body: nil
            )
        },
        "POST /user/{userId}/filter": {
            ReadyRequest(
                pathParameters: ["userId": $0.alice.id],
                body: #"{"room":{"timeline":{"limit":7}}}"#
            )
        },
        "PUT /pushrules/global/{kind}/{ruleId}": { _ in
            ReadyRequest(
                pathParameters: ["kind": "content", "ruleId": "tea"],
                body: #"{"pattern":"tea","actions":["notify"]}"#
            )
        },
        "DELETE /pushrules/global/{kind}/{ruleId}": { scene in
            try await scene.alice.put(
                "/pushrules/global/content/tea",
                #"{"pattern":"tea","actions":["notify"]}"#
            )
            return ReadyRequest(pathParameters: ["kind": "content", "ruleId": "tea"], body: nil)
        },
        "PUT /pushrules/global/{kind}/{ruleId}/enabled": { _ in
            ReadyRequest(
                pathParameters: ["kind": "override", "ruleId": ".m.rule.master"],
                body: #"{"enabled":true}"#
            )
        },
        "PUT /pushrules/global/{kind}/{ruleId}/actions": { _ in
            ReadyRequest(
                pathParameters: ["kind": "override", "ruleId": ".m.rule.master"],
                body: #"{"actions":["notify"]}"#
            )
        },
    ]
}
