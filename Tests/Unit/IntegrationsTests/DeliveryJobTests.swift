import GatewayTestSupport
import Integrations
import Logging
import Observability
import Platform
import Primitives
import Testing

@Suite("The delivery job")
struct DeliveryJobTests {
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
