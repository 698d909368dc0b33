import GatewayCore
import GatewayTestSupport
import Homeserver
import Integrations
import Logging
import MatrixModel
import Observability
import Platform
import Primitives
import Projections
import Queries
import Testing

@Suite("The delivery job", .timeLimit(.minutes(5)))
struct DeliveryJobTests {
    private struct MessageCollector: Subscriber {
        let contents: AsyncStream<JSONValue>.Continuation
        var order: DeliveryOrder { .sequential(eventsPerTransaction: 1) }
        var pausesAfterMilliseconds: UInt64? { nil }

        func wants(_ event: DeliveredEvent, for integration: Integration) -> Bool {
            event.type == "m.room.message"
        }

        func deliver(_ transaction: Transaction, for integration: Integration) async throws -> Bool
        {
            for event in transaction.events { contents.yield(event.content) }
            return true
        }
    }

    @Test("The job starts the delivery to an integration whose partition the node leads")
    func delivery() async throws {
        try await TestServer.run { server in
            let bots = BotAccounts(server.gateway)
            let bot = try await bots.addIntegration(
                .outgoingWebhook,
                id: bots.newIntegrationID(),
                name: "bot",
                displayName: nil,
                owner: "unix:root",
                tokenMAC: [],
                settings: ["url": "https://example.org"]
            )
            let anna = try await server.user("anna")
            let room = RoomID(trusted: try await anna.createRoom(#"{"preset":"public_chat"}"#))
            try await Bots(server.gateway).join(room, as: bot)
            try await anna.put(
                "/rooms/\(room)/send/m.room.message/1",
                #"{"msgtype":"m.text","body":"hello"}"#
            )
            try await server.settle()
            let (contents, input) = AsyncStream.makeStream(of: JSONValue.self)
            let home = server.gateway.node.partition(of: bot.row.account)
            let service = DeliveryService(
                server.accounts,
                server.feed,
                Metrics(),
                Logger(label: "test"),
                subscribers: [.outgoingWebhook: MessageCollector(contents: input)],
                leads: { [home] }
            )
            defer { service.stop() }
            try await [service.job].run("integration-delivery")
            var delivered = contents.makeAsyncIterator()
            let content = await delivered.next()
            #expect(content?["body"]?.string == "hello")
        }
    }

    @Test("Without integrations, the job succeeds once per second and does not query the leaders")
    func idle() async throws {
        try await TestServer.run { server in
            try await server.settle()
            let service = DeliveryService(
                server.accounts,
                server.feed,
                Metrics(),
                Logger(label: "test"),
                subscribers: [:]
            ) {
                Issue.record("The job queried the leaders.")
                return []
            }
            defer { service.stop() }
            let job = ScheduledJob.alwaysDue(service.job)
            #expect(job.step() == .seconds(1))
            #expect(try #require(job.lastSuccess) > .zero)
        }
    }
}
