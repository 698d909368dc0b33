import ClientAPI
import GatewayTestSupport
import Homeserver
import Keyspace
import MatrixModel
import MultiRaft
import Testing

@Suite("Messages to devices")
struct ToDeviceTests {
    private func send(
        _ text: String,
        by sender: TestUser,
        to target: TestUser,
        device: String = "*"
    ) async throws {
        try await sender.put(
            "/sendToDevice/m.test/\(text)",
            #"{"messages":{"\#(target.id)":{"\#(device)":{"text":"\#(text)"}}}}"#
        )
    }

    private func sync(
        _ user: TestUser,
        _ since: String? = nil
    ) async throws -> (texts: [String], next: String) {
        let answer = try await user.get("/sync" + (since.map { "?since=\($0)" } ?? ""))
        let events = answer["to_device"]?["events"]?.elements ?? []
        return (
            events.compactMap { $0["content"]?["text"]?.string },
            try #require(answer["next_batch"]?.string)
        )
    }

    private func waiting(for user: TestUser) async throws -> UInt64 {
        let node = user.server.node
        let rows = node.view().reader(node.map.partition(of: user.id))
        let device = DeviceID(trusted: try await user.device)
        return try rows.deviceTally(UserID(trusted: user.id), device).waiting
    }

    @Test("A message stays until its device comes back with the token behind it")
    func kept() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let start = try await sync(bob).next
            try await send("a", by: alice, to: bob)
            // The same transaction is the same message.
            try await send("a", by: alice, to: bob)
            try await send("b", by: alice, to: bob, device: try await bob.device)
            try await send("c", by: alice, to: bob, device: "NOBODY")
            let first = try await sync(bob, start)
            #expect(first.texts == ["a", "b"])
            #expect(try await sync(bob, start).texts == ["a", "b"])
            #expect(try await waiting(for: bob) == 2)
            let second = try await sync(bob, first.next)
            #expect(second.texts == [])
            // Asked for by a command that nobody waits for; the next one stands behind it.
            try await send("d", by: alice, to: bob)
            #expect(try await sync(bob, second.next).texts == ["d"])
            #expect(try await waiting(for: bob) == 1)
        }
    }

    @Test("More than an answer holds come one answer after the other, in order")
    func many() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            var since = try await sync(bob).next
            let texts = (0..<205).map { "\($0)" }
            for text in texts { try await send(text, by: alice, to: bob) }
            var heard: [[String]] = []
            for _ in 0..<4 {
                // Long enough to be noticed where it is not answered at once.
                let answer = try await bob.get("/sync?since=\(since)&timeout=1")
                let events = answer["to_device"]?["events"]?.elements ?? []
                heard.append(events.compactMap { $0["content"]?["text"]?.string })
                since = try #require(answer["next_batch"]?.string)
            }
            #expect(heard.map(\.count) == [100, 100, 5, 0])
            #expect(heard.flatMap { $0 } == texts)
        }
    }

    @Test(
        "A message has 65,536 bytes at most, and its sender is told; an answer holds about a megabyte"
    )
    func large() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            var since = try await sync(bob).next
            func send(_ count: Int, as transaction: String) async throws -> TestResponse {
                let text = String(repeating: "x", count: count - 11)
                return try await alice.ask(
                    "PUT",
                    "/sendToDevice/m.test/\(transaction)",
                    #"{"messages":{"\#(bob.id)":{"*":{"text":"\#(text)"}}}}"#
                )
            }
            try await send(65_537, as: "large").expect(413, "M_TOO_LARGE")
            for number in 0..<20 { try await send(65_536, as: "\(number)").expect(200) }
            var counts: [Int] = []
            while counts.last != 0 {
                let (texts, next) = try await sync(bob, since)
                counts.append(texts.count)
                since = next
            }
            #expect(counts == [16, 4, 0])
        }
    }

    @Test("A device that waits hears a message at once, and one that is new hears what came since")
    func atOnce() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let since = try await sync(bob).next
            async let waiting = bob.get("/sync?since=\(since)&timeout=20000")
            while server.services.waitingSyncs == 0 { await Task.yield() }
            try await send("now", by: alice, to: bob)
            let events = try await waiting["to_device"]?["events"]?.elements ?? []
            #expect(events.map { $0["sender"]?.string } == [alice.id])
            let other = try await bob.secondDevice()
            try await send("both", by: alice, to: bob)
            #expect(try await sync(other).texts == ["both"])
        }
    }
}
