import ClusterService
import Configuration
import GatewayCore
import GatewayTestSupport
import Homeserver
import Logging
import MatrixModel
import MultiRaft
import Platform
import Primitives
import Projections
import Testing

@Suite("Jobs of a node", .timeLimit(.minutes(5)))
struct ClusterJobTests {
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test("The expiry job deletes a login token only if it has expired", arguments: [true, false])
    func expiry(isExpired: Bool) async throws {
        try await TestServer.run { server in
            let alice = UserID(trusted: try await server.user("alice").id)
            let partition = server.node.partition(of: alice)
            let token = IssueLoginToken(
                userID: alice,
                tokenMAC: [1],
                expiresAt: isExpired ? .zero : .distantFuture
            )
            _ = try await server.gateway.perform(.issueLoginToken(token), in: partition)
            try await server.settle()
            #expect(try server.node.view().reader(partition).loginToken([1]) != nil)
            let service = ExpiryService(
                server.node,
                server.gateway.commands,
                Configuration().testing,
                logger
            )
            let job = ScheduledJob.alwaysDue(service.job)
            await job.runStep()
            try await server.settle()
            let row = try server.node.view().reader(partition).loginToken([1])
            #expect((row == nil) == isExpired)
            #expect(try #require(job.lastSuccess) > .zero)
        }
    }

    @Test("The quorum job clears the loss of quorum once the partitions have leaders")
    func quorum() async throws {
        try await TestServer.run { server in
            try await server.settle()
            let health = Health()
            health.add(.noQuorum)
            let monitor = QuorumMonitor(
                server.node,
                health,
                logger,
                authStalenessMillisecondsMax: 0
            )
            await ScheduledJob.alwaysDue(monitor.job).runStep()
            #expect(!health.lacksQuorum)
        }
    }
}
