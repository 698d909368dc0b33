import ClientAPI
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Testing

private let keyAlgorithm = "signed_curve25519"

extension TestUser {
    /// Uploads one-time keys with the given names. The content of each key is its name.
    @discardableResult
    func upload(_ names: [String], more: String = "") async throws -> TestResponse {
        let keys = names.map { #""\#(keyAlgorithm):\#($0)":{"key":"\#($0)"}"# }.joined(
            separator: ","
        )
        return try await ask("POST", "/keys/upload", #"{"one_time_keys":{\#(keys)}\#(more)}"#)
    }

    /// Publishes identity keys for this device.
    @discardableResult
    func publish(_ key: String = "k") async throws -> TestResponse {
        let device = try await device
        let keys = #"{"ed25519:\#(device)":"\#(key)"}"#
        let signed = #""algorithms":[],"keys":\#(keys),"signatures":{}"#
        return try await ask(
            "POST",
            "/keys/upload",
            #"{"device_keys":{"user_id":"\#(id)","device_id":"\#(device)",\#(signed)}}"#
        )
    }

    /// Claims a one-time key of a device and returns its ID, or nil if there is none.
    func claim(_ device: String, of user: String) async throws -> String? {
        let response = try await post(
            "/keys/claim",
            #"{"one_time_keys":{"\#(user)":{"\#(device)":"\#(keyAlgorithm)"}}}"#
        )
        return response["one_time_keys"]?[user]?[device]?.members?.first?.key
    }
}

/// Tests of the upload, query and claim of device keys and one-time keys.
@Suite("Device keys")
struct DeviceKeyTests {
    @Test("One-time keys are claimed once each, in upload order")
    func order() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            let counts = try await alice.upload(["Z", "A"]).expect(200)
            #expect(counts["one_time_key_counts"]?[keyAlgorithm]?.integer == 2)
            try await alice.upload(["M"])
            var claimed: [String?] = []
            for _ in 0..<4 { claimed.append(try await bob.claim(device, of: alice.id)) }
            #expect(
                claimed == ["\(keyAlgorithm):Z", "\(keyAlgorithm):A", "\(keyAlgorithm):M", nil]
            )
            let left = try await alice.get("/sync")["device_one_time_keys_count"]
            #expect(left?[keyAlgorithm]?.integer == 0)
        }
    }

    @Test("A user above the claim limit receives the fallback key, and other users are unaffected")
    func claimLimit() async throws {
        try await TestServer.run { settings in
            settings.rates[.keyClaim] = GatewaySettings.Rate(perSecond: 0.001, burst: 2)
        } _: { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            // Requests for a device without keys do not count.
            for _ in 0..<3 { #expect(try await bob.claim(device, of: alice.id) == nil) }
            try await alice.upload(["A", "B", "C"])
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):A")
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):B")
            let request = #"{"one_time_keys":{"\#(alice.id)":{"\#(device)":"\#(keyAlgorithm)"}}}"#
            try await bob.ask("POST", "/keys/claim", request).expect(429, "M_LIMIT_EXCEEDED")
            try await alice.upload(
                [],
                more: #","fallback_keys":{"\#(keyAlgorithm):F":{"key":"f"}}"#
            )
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):F")
            let carl = try await server.user("carl")
            #expect(try await carl.claim(device, of: alice.id) == "\(keyAlgorithm):C")
        }
    }

    @Test("Users who share no room with the key owner have a common claim limit")
    func commonLimit() async throws {
        try await TestServer.run { settings in
            settings.rates[.keyClaim] = GatewaySettings.Rate(perSecond: 0.001, burst: 1)
        } _: { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            let fallback = #","fallback_keys":{"\#(keyAlgorithm):F":{"key":"f"}}"#
            try await alice.upload(["A", "B", "C"], more: fallback)
            for (name, key) in [("x", "A"), ("y", "B"), ("z", "F")] {
                let user = try await server.user(name)
                #expect(try await user.claim(device, of: alice.id) == "\(keyAlgorithm):\(key)")
            }
            let created = try await alice.ask("POST", "/createRoom", #"{"preset":"public_chat"}"#)
            let room = try #require(created.expect(200)["room_id"]?.string)
            try await bob.ask("POST", "/rooms/\(room)/join", "{}").expect(200)
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):C")
        }
    }

    @Test("One user cannot claim the last keys of a device that has no fallback key")
    func reserve() async throws {
        try await TestServer.run { settings in
            settings.rates[.keyClaim] = .unlimited
            settings.rates[.reservedKeyClaim] = GatewaySettings.Rate(perSecond: 0.001, burst: 2)
        } _: { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            try await alice.upload((0..<43).map { "\($0)" })
            for _ in 0..<5 { #expect(try await bob.claim(device, of: alice.id) != nil) }
            #expect(try await bob.claim(device, of: alice.id) == nil)
            let carl = try await server.user("carl")
            #expect(try await carl.claim(device, of: alice.id) == "\(keyAlgorithm):5")
            // More keys, or a fallback key, make the device reachable for Bob again.
            try await alice.upload(["A", "B", "C", "D"])
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):6")
            #expect(try await bob.claim(device, of: alice.id) == nil)
            try await alice.upload(
                [],
                more: #","fallback_keys":{"\#(keyAlgorithm):F":{"key":"f"}}"#
            )
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):7")
        }
    }

    @Test("A request that maps a user to anything but an object is rejected")
    func userValues() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let map = #"{"\#(alice.id)":5}"#
            for (method, path, body) in [
                ("POST", "/keys/claim", #"{"one_time_keys":\#(map)}"#),
                ("PUT", "/sendToDevice/m.test/1", #"{"messages":\#(map)}"#),
                ("POST", "/keys/signatures/upload", map),
            ] {
                try await alice.ask(method, path, body).expect(400, "M_BAD_JSON")
            }
        }
    }

    @Test("Concurrent claims receive distinct one-time keys, and then the fallback key")
    func concurrentClaims() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            let fallback = #","fallback_keys":{"\#(keyAlgorithm):F":{"key":"f","fallback":true}}"#
            try await alice.upload((0..<20).map { "\($0)" }, more: fallback)
            let unused = try await alice.get("/sync")["device_unused_fallback_key_types"]
            #expect(unused == [.string(keyAlgorithm)])
            let claimed = try await withThrowingTaskGroup(of: String?.self) { group in
                for _ in 0..<25 { group.addTask { try await bob.claim(device, of: alice.id) } }
                return try await group.reduce(into: [String]()) { $0.append($1 ?? "none") }
            }
            #expect(Set(claimed).count == 21)
            #expect(claimed.filter { $0 == "\(keyAlgorithm):F" }.count == 5)
            #expect(try await alice.get("/sync")["device_unused_fallback_key_types"] == [])
            // A new fallback key replaces the old one.
            try await alice.upload([], more: fallback.replacing(":F", with: ":G"))
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):G")
        }
    }

    @Test("Retrying an upload does not restore a one-time key that was already claimed")
    func repeated() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            try await alice.upload(["A", "B"])
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):A")
            let counts = try await alice.upload(["A", "B"]).expect(200)
            #expect(counts["one_time_key_counts"]?[keyAlgorithm]?.integer == 1)
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):B")
            #expect(try await bob.claim(device, of: alice.id) == nil)
        }
    }

    @Test("A long-polling sync reports the one-time key count at the time of its response")
    func fresh() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            let since = try #require(try await alice.get("/sync")["next_batch"]?.string)
            async let waiting = alice.get("/sync?since=\(since)&timeout=20000")
            while server.services.waitingSyncs == 0 { await Task.yield() }
            try await alice.upload(["A", "B"])
            #expect(try await bob.claim(device, of: alice.id) == "\(keyAlgorithm):A")
            try await bob.put(
                "/sendToDevice/m.test/1",
                #"{"messages":{"\#(alice.id)":{"*":{}}}}"#
            )
            let syncResponse = try await waiting
            #expect(syncResponse["to_device"]?["events"]?.elements?.count == 1)
            #expect(syncResponse["device_one_time_keys_count"]?[keyAlgorithm]?.integer == 1)
        }
    }

    @Test(
        "Repeated changes of device keys are rate-limited, because each one notifies all the user's rooms"
    )
    func often() async throws {
        let rate = GatewaySettings.Rate(perSecond: 0.001, burst: 2)
        try await TestServer.run({ $0.rates[.deviceKeys] = rate }) { server in
            let alice = try await server.user("alice")
            let device = try await alice.device
            func publish(_ signature: Int) async throws -> TestResponse {
                let keys = #""keys":{},"signatures":{"x":\#(signature)}"#
                return try await alice.ask(
                    "POST",
                    "/keys/upload",
                    #"{"device_keys":{"user_id":"\#(alice.id)","device_id":"\#(device)",\#(keys)}}"#
                )
            }
            for signature in [1, 1, 1, 2] { try await publish(signature).expect(200) }
            try await publish(3).expect(429, "M_LIMIT_EXCEEDED")
            // One-time key uploads notify no other user, so this limit does not apply to them.
            try await alice.upload(["A"]).expect(200)
        }
    }

    @Test(
        "A different key under an existing ID is rejected, but the other keys in the upload are stored"
    )
    func conflict() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            try await alice.upload(["A"])
            let keys = #"{"\#(keyAlgorithm):A":{"key":"other"},"\#(keyAlgorithm):B":{"key":"b"}}"#
            try await alice.ask("POST", "/keys/upload", #"{"one_time_keys":\#(keys)}"#)
                .expect(400, "M_INVALID_PARAM")
            let counts = try await alice.upload(["C"]).expect(200)
            #expect(counts["one_time_key_counts"]?[keyAlgorithm]?.integer == 3)
        }
    }

    @Test("Identity keys cannot change while a device is logged in, and are deleted at logout")
    func identity() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let (device, other) = (try await alice.device, try await alice.secondDevice())
            try await alice.publish().expect(200)
            try await alice.publish().expect(200)
            try await alice.publish("another").expect(400, "M_INVALID_PARAM")
            try await other.publish().expect(200)
            func known() async throws -> [String] {
                let response = try await bob.post(
                    "/keys/query",
                    #"{"device_keys":{"\#(alice.id)":[],"@nobody:test.example":[]}}"#
                )
                #expect(response["failures"] == .object([]))
                return response["device_keys"]?[alice.id]?.members?.map(\.key) ?? []
            }
            #expect(try await known() == [device, other.device].sorted())
            try await alice.upload(["A"])
            try await alice.post("/logout")
            #expect(try await known() == [other.device])
            #expect(try await bob.claim(device, of: alice.id) == nil)
        }
    }

    @Test("Keys of another user or of an unknown device are rejected")
    func foreign() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            for keys in [
                #"{"user_id":"@bob:t","device_id":"D","keys":{}}"#,
                #"{"user_id":"\#(alice.id)","device_id":"D","keys":{}}"#,
            ] {
                try await alice.ask("POST", "/keys/upload", #"{"device_keys":\#(keys)}"#)
                    .expect(400, "M_INVALID_PARAM")
            }
            // Other nodes could not decode a command with more than the maximum number of fallback
            // keys.
            let many = (0...20).map { #""a\#($0):1":{}"# }.joined(separator: ",")
            try await alice.ask("POST", "/keys/upload", #"{"fallback_keys":{\#(many)}}"#)
                .expect(413, "M_TOO_LARGE")
            try await alice.ask("POST", "/keys/upload", #"{"one_time_keys":{"x":"y"}}"#)
                .expect(400, "M_INVALID_PARAM")
        }
    }
}
