import GatewayTestSupport
import Homeserver
import MatrixModel
import Reading
import Sync
import Testing

@Suite("Who has other devices")
struct DeviceListTests {
    private struct Lists: Equatable {
        var changed: [String] = []
        var left: [String] = []
    }

    private let encrypted =
        #""initial_state":[{"type":"m.room.encryption","state_key":"","content":{"algorithm":"m"}}]"#

    /// What a sync tells of devices, and the token that follows.
    private func sync(_ user: TestUser, _ since: String) async throws -> (Lists, String) {
        let answer = try await user.get("/sync?since=\(since)")
        func users(_ name: String) -> [String] {
            answer["device_lists"]?[name]?.elements?.compactMap(\.string) ?? []
        }
        return (
            Lists(changed: users("changed"), left: users("left")),
            try #require(answer["next_batch"]?.string)
        )
    }

    private func start(_ user: TestUser) async throws -> String {
        try await user.publish().expect(200)
        return try #require(try await user.get("/sync")["next_batch"]?.string)
    }

    /// Rooms hear of it by messages between partitions.
    private func wait(
        _ user: TestUser,
        _ since: inout String,
        for changed: String
    ) async throws -> Lists {
        while true {
            let (lists, next) = try await sync(user, since)
            since = next
            if lists.changed.contains(changed) { return lists }
            await Task.yield()
        }
    }

    /// A change may be told twice, to be sure; then there is silence, or clients would never stop asking.
    private func settle(_ user: TestUser, _ since: inout String) async throws {
        while true {
            let (lists, next) = try await sync(user, since)
            since = next
            if lists == Lists() { return }
        }
    }

    @Test("Who is in an encrypted room hears of other devices there, and of their own")
    func changes() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"preset":"public_chat",\#(encrypted)}"#)
            var (hers, his) = (try await start(alice), try await start(bob))
            let first = hers
            try await bob.post("/join/\(room)")
            #expect(try await wait(alice, &hers, for: bob.id) == Lists(changed: [bob.id]))
            #expect(try await wait(bob, &his, for: alice.id) == Lists(changed: [alice.id]))
            try await settle(alice, &hers)
            let phone = try await bob.secondDevice()
            #expect(try await sync(alice, hers).0 == Lists())
            try await phone.publish().expect(200)
            #expect(try await wait(alice, &hers, for: bob.id) == Lists(changed: [bob.id]))
            #expect(try await wait(bob, &his, for: bob.id) == Lists(changed: [bob.id]))
            try await phone.post("/logout")
            #expect(try await wait(alice, &hers, for: bob.id) == Lists(changed: [bob.id]))
            try await bob.post("/keys/device_signing/upload", Vouching(of: bob).all)
            #expect(try await wait(alice, &hers, for: bob.id) == Lists(changed: [bob.id]))
            let between = try await alice.get("/keys/changes?from=\(first)&to=\(hers)")
            #expect(between["changed"] == [.string(bob.id)])
            try await bob.post("/rooms/\(room)/leave")
            var left: [String] = []
            while left.isEmpty {
                let (lists, next) = try await sync(alice, hers)
                (left, hers) = (lists.left, next)
            }
            #expect(left == [bob.id])
            // What changes while nobody hears of him, they hear when he is back.
            try await bob.secondDevice().publish().expect(200)
            try await settle(alice, &hers)
            try await bob.post("/join/\(room)")
            #expect(try await wait(alice, &hers, for: bob.id) == Lists(changed: [bob.id]))
        }
    }

    @Test("Who comes back with a token from before a restore looks at everybody again")
    func returning() async throws {
        try await TestServer.run(reading: { $0.incarnation = 2 }) { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"preset":"public_chat",\#(encrypted)}"#)
            try await bob.post("/join/\(room)")
            _ = try await start(alice)
            let now = try #require(StreamToken(try await start(bob)))
            let before = StreamToken(
                incarnation: 1,
                account: now.account,
                positions: now.positions
            )
            var (lists, next) = try await sync(bob, before.text)
            #expect(lists.changed == [alice.id, bob.id])
            try await settle(bob, &next)
            // Who begins knows nobody yet, and asks by themselves.
            #expect(try await bob.get("/sync")["device_lists"] == nil)
        }
    }

    @Test("Whoever is invited counts before they come; rooms without encryption do not")
    func invited() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let plain = try await alice.createRoom(#"{"invite":["\#(bob.id)"]}"#)
            try await bob.post("/join/\(plain)")
            var hers = try await start(alice)
            _ = try await start(bob)
            let room = try await alice.createRoom("{\(encrypted)}")
            #expect(try await sync(alice, hers).0.changed.contains(bob.id) == false)
            try await alice.post("/rooms/\(room)/invite", #"{"user_id":"\#(bob.id)"}"#)
            #expect(try await wait(alice, &hers, for: bob.id).left == [])
            try await bob.secondDevice().publish().expect(200)
            #expect(try await wait(alice, &hers, for: bob.id) == Lists(changed: [bob.id]))
        }
    }
}
