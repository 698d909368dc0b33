import GatewayTestSupport
import Homeserver
import MatrixModel
import Queries
import Sync
import Testing

/// Tests of the device list changes that `/sync` and `/keys/changes` report.
@Suite("Device list updates")
struct DeviceListTests {
    private struct Lists: Equatable {
        var changed: [String] = []
        var left: [String] = []
    }

    private let encrypted =
        #""initial_state":[{"type":"m.room.encryption","state_key":"","content":{"algorithm":"m"}}]"#

    /// Syncs once and returns the device list changes and the next token.
    private func sync(_ user: TestUser, _ since: String) async throws -> (Lists, String) {
        let response = try await user.get("/sync?since=\(since)")
        func users(_ name: String) -> [String] {
            response["device_lists"]?[name]?.elements?.compactMap(\.string) ?? []
        }
        return (
            Lists(changed: users("changed"), left: users("left")),
            try #require(response["next_batch"]?.string)
        )
    }

    private func start(_ user: TestUser) async throws -> String {
        try await user.publish().expect(200)
        return try #require(try await user.get("/sync")["next_batch"]?.string)
    }

    /// Syncs until the user `changed` is reported. Changes reach rooms asynchronously, through
    /// messages between partitions.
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

    /// Syncs until no change is reported. A change may be reported twice, but the reports must then
    /// stop, or clients would query keys forever.
    private func settle(_ user: TestUser, _ since: inout String) async throws {
        while true {
            let (lists, next) = try await sync(user, since)
            since = next
            if lists == Lists() { return }
        }
    }

    @Test(
        "A member of an encrypted room is notified of device changes of other members and of their own"
    )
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
            try await bob.post("/keys/device_signing/upload", CrossSigningFixture(of: bob).all)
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
            // Changes that Bob makes while he shares no room with Alice are reported when he
            // rejoins.
            try await bob.secondDevice().publish().expect(200)
            try await settle(alice, &hers)
            try await bob.post("/join/\(room)")
            #expect(try await wait(alice, &hers, for: bob.id) == Lists(changed: [bob.id]))
        }
    }

    @Test(
        "A sync token from before a restore reports every user in shared encrypted rooms as changed"
    )
    func returning() async throws {
        try await TestServer.run(reading: { $0.timelineNumber = 2 }) { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"preset":"public_chat",\#(encrypted)}"#)
            try await bob.post("/join/\(room)")
            _ = try await start(alice)
            let now = try #require(StreamToken(try await start(bob)))
            let before = StreamToken(
                timelineNumber: 1,
                account: now.account,
                positions: now.positions
            )
            var (lists, next) = try await sync(bob, before.text)
            #expect(lists.changed == [alice.id, bob.id])
            try await settle(bob, &next)
            // An initial sync has no device lists, because a new client queries all keys anyway.
            #expect(try await bob.get("/sync")["device_lists"] == nil)
        }
    }

    @Test("Key changes and device names are reported to users who share an unencrypted room")
    func unencrypted() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            var hers = try await start(alice)
            let first = hers
            var his = try await start(bob)
            _ = try await wait(alice, &hers, for: bob.id)
            let between = try await alice.get("/keys/changes?from=\(first)&to=\(hers)")
            #expect(between["changed"] == [.string(bob.id)])
            try await settle(alice, &hers)
            try await settle(bob, &his)
            let device = try await bob.device
            try await bob.put("/devices/\(device)", #"{"display_name":"Tablet"}"#)
            _ = try await wait(alice, &hers, for: bob.id)
            _ = try await wait(bob, &his, for: bob.id)
        }
    }

    @Test("Device changes of invited users are reported")
    func invited() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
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
