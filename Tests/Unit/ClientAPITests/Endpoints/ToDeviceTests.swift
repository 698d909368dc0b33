import ClientAPI
import GatewayTestSupport
import Homeserver
import MatrixModel
import MultiRaft
import Projections
import Testing

/// Tests of the delivery, acknowledgement and limits of to-device messages.
@Suite("To-device messages")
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
        let response = try await user.get("/sync" + (since.map { "?since=\($0)" } ?? ""))
        let events = response["to_device"]?["events"]?.elements ?? []
        return (
            events.compactMap { $0["content"]?["text"]?.string },
            try #require(response["next_batch"]?.string)
        )
    }

    private func waiting(for user: TestUser) async throws -> UInt64 {
        let node = user.server.node
        let rows = node.view().reader(node.map.partition(of: user.id))
        let device = DeviceID(trusted: try await user.device)
        return try rows.deviceCounts(UserID(trusted: user.id), device).waiting
    }

    @Test("A to-device message is stored until the device syncs with a later token")
    func storedUntilAcknowledged() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let start = try await sync(bob).next
            try await send("a", by: alice, to: bob)
            // A repeated transaction ID does not create a second message.
            try await send("a", by: alice, to: bob)
            try await send("b", by: alice, to: bob, device: try await bob.device)
            try await send("c", by: alice, to: bob, device: "NOBODY")
            let first = try await sync(bob, start)
            #expect(first.texts == ["a", "b"])
            #expect(try await sync(bob, start).texts == ["a", "b"])
            #expect(try await waiting(for: bob) == 2)
            let second = try await sync(bob, first.next)
            #expect(second.texts == [])
            // The sync deletes the messages with an asynchronous command. The next send is ordered
            // after that command.
            try await send("d", by: alice, to: bob)
            #expect(try await sync(bob, second.next).texts == ["d"])
            #expect(try await waiting(for: bob) == 1)
        }
    }

    @Test("Messages that exceed one response are delivered in order over several responses")
    func many() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            var since = try await sync(bob).next
            let texts = (0..<205).map { "\($0)" }
            for text in texts { try await send(text, by: alice, to: bob) }
            var received: [[String]] = []
            for _ in 0..<4 {
                // The timeout would be noticeable if the response were not immediate.
                let response = try await bob.get("/sync?since=\(since)&timeout=1")
                let events = response["to_device"]?["events"]?.elements ?? []
                received.append(events.compactMap { $0["content"]?["text"]?.string })
                since = try #require(response["next_batch"]?.string)
            }
            #expect(received.map(\.count) == [100, 100, 5, 0])
            #expect(received.flatMap { $0 } == texts)
        }
    }

    @Test(
        "A message over 65,536 bytes is rejected, and one response contains about 1 MiB of messages"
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

    @Test(
        "A long poll returns a message immediately, and a new device receives only later messages"
    )
    func longPoll() async throws {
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
