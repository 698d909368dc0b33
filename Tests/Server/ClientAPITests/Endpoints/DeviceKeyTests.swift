import ClientAPI
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Testing

private let usual = "signed_curve25519"

extension TestUser {
    /// Uploads one-time keys of these names, each with itself as its content.
    @discardableResult
    func upload(_ names: [String], more: String = "") async throws -> TestResponse {
        let keys = names.map { #""\#(usual):\#($0)":{"key":"\#($0)"}"# }.joined(separator: ",")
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

    /// The name of the key that somebody is handed of a device; nil for none.
    func claim(_ device: String, of user: String) async throws -> String? {
        let answer = try await post(
            "/keys/claim",
            #"{"one_time_keys":{"\#(user)":{"\#(device)":"\#(usual)"}}}"#
        )
        return answer["one_time_keys"]?[user]?[device]?.members?.first?.key
    }
}

@Suite("Keys of devices")
struct DeviceKeyTests {
    @Test("One-time keys are handed out once each, in the order in which they came")
    func order() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            let counts = try await alice.upload(["Z", "A"]).expect(200)
            #expect(counts["one_time_key_counts"]?[usual]?.integer == 2)
            try await alice.upload(["M"])
            var claimed: [String?] = []
            for _ in 0..<4 { claimed.append(try await bob.claim(device, of: alice.id)) }
            #expect(claimed == ["\(usual):Z", "\(usual):A", "\(usual):M", nil])
            let left = try await alice.get("/sync")["device_one_time_keys_count"]
            #expect(left?[usual]?.integer == 0)
        }
    }

    @Test("Many who ask at once get a key each, and the fallback key when there is none")
    func atOnce() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            let fallback = #","fallback_keys":{"\#(usual):F":{"key":"f","fallback":true}}"#
            try await alice.upload((0..<20).map { "\($0)" }, more: fallback)
            let unused = try await alice.get("/sync")["device_unused_fallback_key_types"]
            #expect(unused == [.string(usual)])
            let claimed = try await withThrowingTaskGroup(of: String?.self) { group in
                for _ in 0..<25 { group.addTask { try await bob.claim(device, of: alice.id) } }
                return try await group.reduce(into: [String]()) { $0.append($1 ?? "none") }
            }
            #expect(Set(claimed).count == 21)
            #expect(claimed.filter { $0 == "\(usual):F" }.count == 5)
            #expect(try await alice.get("/sync")["device_unused_fallback_key_types"] == [])
            // The next one takes its place.
            try await alice.upload([], more: fallback.replacing(":F", with: ":G"))
            #expect(try await bob.claim(device, of: alice.id) == "\(usual):G")
        }
    }

    @Test("An upload whose answer was lost is repeated, and nobody gets a key twice")
    func repeated() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            try await alice.upload(["A", "B"])
            #expect(try await bob.claim(device, of: alice.id) == "\(usual):A")
            let counts = try await alice.upload(["A", "B"]).expect(200)
            #expect(counts["one_time_key_counts"]?[usual]?.integer == 1)
            #expect(try await bob.claim(device, of: alice.id) == "\(usual):B")
            #expect(try await bob.claim(device, of: alice.id) == nil)
        }
    }

    @Test("A sync that waited tells how many keys are left now, not when it began to wait")
    func fresh() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let device = try await alice.device
            let since = try #require(try await alice.get("/sync")["next_batch"]?.string)
            async let waiting = alice.get("/sync?since=\(since)&timeout=20000")
            while server.services.waitingSyncs == 0 { await Task.yield() }
            try await alice.upload(["A", "B"])
            #expect(try await bob.claim(device, of: alice.id) == "\(usual):A")
            try await bob.put(
                "/sendToDevice/m.test/1",
                #"{"messages":{"\#(alice.id)":{"*":{}}}}"#
            )
            let told = try await waiting
            #expect(told["to_device"]?["events"]?.elements?.count == 1)
            #expect(told["device_one_time_keys_count"]?[usual]?.integer == 1)
        }
    }

    @Test(
        "Whoever publishes other keys again and again is asked to wait: all their rooms hear of it"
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
            // What nobody hears of is free.
            try await alice.upload(["A"]).expect(200)
        }
    }

    @Test("Another key under a name that is taken is refused; those beside it are taken")
    func conflict() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            try await alice.upload(["A"])
            let keys = #"{"\#(usual):A":{"key":"other"},"\#(usual):B":{"key":"b"}}"#
            try await alice.ask("POST", "/keys/upload", #"{"one_time_keys":\#(keys)}"#)
                .expect(400, "M_INVALID_PARAM")
            let counts = try await alice.upload(["C"]).expect(200)
            #expect(counts["one_time_key_counts"]?[usual]?.integer == 3)
        }
    }

    @Test("Identity keys never change while a device is logged in, and go when it logs out")
    func identity() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let (device, other) = (try await alice.device, try await alice.secondDevice())
            try await alice.publish().expect(200)
            try await alice.publish().expect(200)
            try await alice.publish("another").expect(400, "M_INVALID_PARAM")
            try await other.publish().expect(200)
            func known() async throws -> [String] {
                let answer = try await bob.post(
                    "/keys/query",
                    #"{"device_keys":{"\#(alice.id)":[],"@nobody:test.example":[]}}"#
                )
                #expect(answer["failures"] == .object([]))
                return answer["device_keys"]?[alice.id]?.members?.map(\.key) ?? []
            }
            #expect(try await known() == [device, other.device].sorted())
            try await alice.upload(["A"])
            try await alice.post("/logout")
            #expect(try await known() == [other.device])
            #expect(try await bob.claim(device, of: alice.id) == nil)
        }
    }

    @Test("Keys of somebody else, or of no device, are refused")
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
            // No other node would read a command with more of them than there can be.
            let many = (0...20).map { #""a\#($0):1":{}"# }.joined(separator: ",")
            try await alice.ask("POST", "/keys/upload", #"{"fallback_keys":{\#(many)}}"#)
                .expect(413, "M_TOO_LARGE")
            try await alice.ask("POST", "/keys/upload", #"{"one_time_keys":{"x":"y"}}"#)
                .expect(400, "M_INVALID_PARAM")
        }
    }
}
