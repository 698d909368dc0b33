import GatewayTestSupport
import Homeserver
import MatrixModel
import Primitives
import Testing

/// A test fixture that holds a user's cross-signing keys and creates valid signatures with them.
struct CrossSigningFixture: Sendable {
    let user: TestUser
    private let keys: [String: SigningKey]

    init(of user: TestUser, number: UInt8 = 1) {
        self.user = user
        var keys: [String: SigningKey] = [:]
        for (place, usage) in ["master", "self_signing", "user_signing"].enumerated() {
            let seed = [UInt8](repeating: number * 8 + UInt8(place), count: 32)
            keys[usage] = SigningKey(version: usage, seed: seed)
        }
        self.keys = keys
    }

    private func key(_ usage: String) -> SigningKey {
        guard let key = keys[usage] else { fatalError("no such usage") }
        return key
    }

    private func id(_ usage: String) -> String { Base64.encode(key(usage).publicKey) }

    private func object(_ usage: String) -> JSONValue {
        [
            "keys": .object([.init("ed25519:" + id(usage), .string(id(usage)))]),
            "usage": .array([.string(usage)]), "user_id": .string(user.id),
        ]
    }

    private func sign(_ object: JSONValue, by usage: String) -> String {
        sign(object, by: key(usage), as: id(usage))
    }

    /// Returns the object as JSON text with this signature and no other.
    private func sign(_ object: JSONValue, by key: SigningKey, as name: String) -> String {
        var object = object
        guard let view = try? JSONDocument(parsing: object.serialized()).root,
            let message = try? JSONSigning.signedBytes(of: view),
            let made = try? key.sign(message)
        else { fatalError("it is an object") }
        let signature = Base64.encode(made)
        object["signatures"] = .object([
            .init(
                user.id,
                .object([.init("ed25519:" + name, .string(signature))])
            )
        ])
        return String(decoding: object.serialized(), as: UTF8.self)
    }

    var masterID: String { id("master") }
    var master: String { String(decoding: object("master").serialized(), as: UTF8.self) }

    var all: String {
        let own = sign(object("self_signing"), by: "master")
        let others = sign(object("user_signing"), by: "master")
        return
            #"{"master_key":\#(master),"self_signing_key":\#(own),"user_signing_key":\#(others)}"#
    }

    /// Returns the keys of one of the user's devices, signed with the self-signing key.
    func signed(_ device: String) async throws -> String {
        sign(try await published(device), by: "self_signing")
    }

    private func published(_ device: String) async throws -> JSONValue {
        let query = #"{"device_keys":{"\#(user.id)":[]}}"#
        let known = try await user.post("/keys/query", query)["device_keys"]?[user.id]?[device]
        return try #require(known)
    }

    /// Returns the keys of `device`, signed by the device `other`.
    func signed(_ device: String, by other: String, with key: SigningKey) async throws -> String {
        sign(try await published(device), by: key, as: other)
    }

    /// Returns the master key, signed by a device.
    func master(signedBy device: String, with key: SigningKey) -> String {
        sign(object("master"), by: key, as: device)
    }

    /// Returns another user's master key, signed with the user-signing key.
    func signed(_ other: CrossSigningFixture) -> String {
        sign(other.object("master"), by: "user_signing")
    }
}

/// Tests of the upload and the visibility of cross-signing keys and signatures.
@Suite("Cross-signing")
struct CrossSigningTests {
    private func query(_ user: TestUser, by reader: TestUser) async throws -> JSONValue {
        try await reader.post("/keys/query", #"{"device_keys":{"\#(user.id)":[]}}"#)
    }

    @Test(
        "Uploading the first or identical cross-signing keys needs no password, but replacing them does"
    )
    func uploads() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let (first, second) = (
                CrossSigningFixture(of: alice), CrossSigningFixture(of: alice, number: 2)
            )
            for _ in 0..<2 { try await alice.post("/keys/device_signing/upload", first.all) }
            let seen = try await query(alice, by: bob)
            #expect(seen["master_keys"]?[alice.id] != nil)
            #expect(seen["self_signing_keys"]?[alice.id] != nil)
            #expect(seen["user_signing_keys"]?[alice.id] == nil)
            #expect(try await query(alice, by: alice)["user_signing_keys"]?[alice.id] != nil)
            try await alice.ask("POST", "/keys/device_signing/upload", second.all).expect(401)
            let login = #""identifier":{"type":"m.id.user","user":"alice"}"#
            let auth = #"{"type":"m.login.password",\#(login),"password":"secret-alice"}"#
            try await alice.post(
                "/keys/device_signing/upload",
                second.all.dropLast() + #","auth":\#(auth)}"#
            )
            let keys = try await query(alice, by: bob)["master_keys"]?[alice.id]?["keys"]
            #expect(keys?.members?.first?.value == .string(second.masterID))
        }
    }

    @Test("A key that the master key did not sign is rejected")
    func unsigned() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let (own, other) = (
                CrossSigningFixture(of: alice), CrossSigningFixture(of: alice, number: 2)
            )
            try await alice.post("/keys/device_signing/upload", #"{"master_key":\#(own.master)}"#)
            let foreign = try JSONValue(parsing: Array(other.all.utf8))["self_signing_key"]
            let text = String(decoding: (foreign ?? .null).serialized(), as: UTF8.self)
            try await alice.ask(
                "POST",
                "/keys/device_signing/upload",
                #"{"self_signing_key":\#(text)}"#
            ).expect(400, "M_INVALID_SIGNATURE")
        }
    }

    @Test("A user who has a master key must authenticate before adding any new key")
    func added() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let keys = CrossSigningFixture(of: alice)
            try await alice.post("/keys/device_signing/upload", #"{"master_key":\#(keys.master)}"#)
            try await alice.ask("POST", "/keys/device_signing/upload", keys.all).expect(401)
        }
    }

    @Test("Replacing the master key removes the keys and signatures that depended on the old one")
    func masterAlone() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let before = CrossSigningFixture(of: alice)
            try await alice.post("/keys/device_signing/upload", before.all)
            try await alice.publish().expect(200)
            let device = try await alice.device
            try await alice.post(
                "/keys/signatures/upload",
                #"{"\#(alice.id)":{"\#(device)":\#(try await before.signed(device))}}"#
            )
            let other = CrossSigningFixture(of: alice, number: 2)
            let auth =
                #"{"type":"m.login.password","user":"alice","password":"secret-alice"}"#
            try await alice.post(
                "/keys/device_signing/upload",
                #"{"master_key":\#(other.master),"auth":\#(auth)}"#
            )
            let seen = try await query(alice, by: alice)
            #expect(seen["master_keys"]?[alice.id] != nil)
            #expect(seen["self_signing_keys"]?[alice.id] == nil)
            #expect(seen["user_signing_keys"]?[alice.id] == nil)
            let left = seen["device_keys"]?[alice.id]?[device]?["signatures"]?[alice.id]
            #expect(left?.members?.isEmpty ?? true)
        }
    }

    /// Publishes a valid signing key for the user's device, and returns the device ID and the key.
    private func publish(_ user: TestUser, seed: UInt8) async throws -> (id: String, SigningKey) {
        let key = try #require(
            SigningKey(version: "1", seed: [UInt8](repeating: seed, count: 32))
        )
        try await user.publish(Base64.encode(key.publicKey)).expect(200)
        return (try await user.device, key)
    }

    @Test("A device can sign its user's master key but cannot sign a device")
    func devicesSign() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let keys = CrossSigningFixture(of: alice)
            try await alice.post("/keys/device_signing/upload", keys.all)
            let (device, key) = try await publish(alice, seed: 9)
            let itself = try await keys.signed(device, by: device, with: key)
            let master = keys.master(signedBy: device, with: key)
            let response = try await alice.post(
                "/keys/signatures/upload",
                #"{"\#(alice.id)":{"\#(device)":\#(itself),"\#(keys.masterID)":\#(master)}}"#
            )
            let failures = response["failures"]?[alice.id]
            #expect(failures?.members?.map(\.key) == [device])
            #expect(failures?[device]?["errcode"] == "M_INVALID_SIGNATURE")
            func signers() async throws -> [String]? {
                try await query(alice, by: alice)["master_keys"]?[alice.id]?["signatures"]?[
                    alice.id
                ]?.members?.map(\.key)
            }
            #expect(try await signers() == ["ed25519:" + device])
            // The signature cannot be verified once the device is deleted.
            let other = try await alice.secondDevice()
            try await alice.post("/logout")
            let left = try await query(alice, by: other)["master_keys"]?[alice.id]
            #expect(left != nil && left?["signatures"] == nil)
        }
    }

    @Test(
        "Logging out removes a device's signatures, because its ID may be reused with other keys"
    )
    func reusedDeviceID() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let keys = CrossSigningFixture(of: alice)
            try await alice.post("/keys/device_signing/upload", keys.all)
            func login() async throws -> TestUser {
                let credentials = #""user":"alice","password":"secret-alice","device_id":"PHONE""#
                let response = try await server.ask(
                    "POST",
                    "/_matrix/client/v3/login",
                    #"{"type":"m.login.password",\#(credentials)}"#
                ).expect(200)
                let token = try #require(response["access_token"]?.string)
                return TestUser(server: server, id: alice.id, token: token)
            }
            func signatures() async throws -> Int {
                let devices = try await query(alice, by: alice)["device_keys"]?[alice.id]
                return devices?["PHONE"]?["signatures"]?[alice.id]?.members?.count ?? 0
            }
            let before = try await login()
            try await before.publish("k").expect(200)
            let signed = try await keys.signed("PHONE")
            try await alice.post(
                "/keys/signatures/upload",
                #"{"\#(alice.id)":{"PHONE":\#(signed)}}"#
            )
            #expect(try await signatures() == 1)
            try await before.post("/logout")
            try await login().publish("another").expect(200)
            #expect(try await signatures() == 0)
        }
    }

    @Test("A device ID and a cross-signing key ID cannot be the same")
    func names() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let (first, second) = (
                CrossSigningFixture(of: alice), CrossSigningFixture(of: alice, number: 2)
            )
            func login(_ device: String) async throws -> TestResponse {
                let credentials =
                    #""user":"alice","password":"secret-alice","device_id":"\#(device)""#
                return try await server.ask(
                    "POST",
                    "/_matrix/client/v3/login",
                    #"{"type":"m.login.password",\#(credentials)}"#
                )
            }
            try await login(first.masterID).expect(200)
            try await alice.ask("POST", "/keys/device_signing/upload", first.all)
                .expect(403, "M_FORBIDDEN")
            try await alice.post("/keys/device_signing/upload", second.all)
            try await login(second.masterID).expect(400, "M_INVALID_PARAM")
        }
    }

    @Test("A device signature is visible to all users, and a user signature only to the signer")
    func signatures() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let (hers, his) = (CrossSigningFixture(of: alice), CrossSigningFixture(of: bob))
            try await alice.post("/keys/device_signing/upload", hers.all)
            try await bob.post("/keys/device_signing/upload", his.all)
            try await alice.publish().expect(200)
            let device = try await alice.device
            let signed = try await hers.signed(device)
            let userSignatures = #"{"\#(his.masterID)":\#(hers.signed(his))}"#
            let response = try await alice.post(
                "/keys/signatures/upload",
                #"{"\#(alice.id)":{"\#(device)":\#(signed)},"\#(bob.id)":\#(userSignatures)}"#
            )
            #expect(response["failures"] == .object([]))
            func signatures(_ keys: JSONValue?) -> Int {
                keys?["signatures"]?[alice.id]?.members?.count ?? 0
            }
            let seen = try await query(alice, by: bob)
            #expect(signatures(seen["device_keys"]?[alice.id]?[device]) == 1)
            let (forHer, forHim) = (
                try await query(bob, by: alice), try await query(bob, by: bob)
            )
            #expect(signatures(forHer["master_keys"]?[bob.id]) == 1)
            #expect(signatures(forHim["master_keys"]?[bob.id]) == 0)
            // A user cannot sign another user's device.
            let forged = try await bob.post(
                "/keys/signatures/upload",
                #"{"\#(alice.id)":{"\#(device)":\#(signed.replacing("\"signatures\":{\"\(alice.id)", with: "\"signatures\":{\"\(bob.id)"))}}"#
            )
            #expect(forged["failures"]?[alice.id]?[device]?["errcode"] != nil)
        }
    }
}
