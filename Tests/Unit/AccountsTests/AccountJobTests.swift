import Accounts
import Commands
import Configuration
import GatewayCore
import GatewayTestSupport
import Homeserver
import IdentityProviders
import Logging
import MatrixModel
import Platform
import Primitives
import Queries
import Testing

@Suite("Jobs for accounts", .timeLimit(.minutes(5)))
struct AccountJobTests {
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test(
        "Only the leader completes an interrupted erasure, at its second check",
        arguments: [true, false]
    )
    func interruptedErasure(isLeader: Bool) async throws {
        try await TestServer.run { server in
            let gateway = server.gateway
            let alice = UserID(trusted: try await server.user("alice").id)
            let request = AdvanceApproval(
                .request,
                id: "0123456789ab",
                subject: ByteString(alice),
                by: nil,
                at: gateway.time
            )
            _ = try await gateway.perform(.advanceApproval(request), in: .control)
            try await server.settle()
            let leadership = Leadership { isLeader ? [.control] : [] }
            let job = ScheduledJob.alwaysDue(
                ApprovalMonitor(server.accounts, leadership, logger).job
            )
            await job.runStep()
            #expect(try await gateway.account(alice)?.isDeactivated == false)
            await job.runStep()
            try await server.settle()
            #expect(try await gateway.account(alice)?.isDeactivated == isLeader)
            #expect(try gateway.reading.localAccess().approvals().isEmpty == isLeader)
            #expect(job.lastSuccess.map { $0 > .zero } == (isLeader ? true : nil))
        }
    }

    @Test("A follower's LDAP sync reports an unreachable directory and does not succeed")
    func unreachableDirectory() async throws {
        // No server listens on this port.
        let nowhere = LDAPAddress(host: "127.0.0.1", port: 1, isTLS: true)
        let settings = LDAPSettings(addresses: [nowhere], base: "dc=example")
        try await TestServer.run({ $0.ldap = settings }) { server in
            let sync = try #require(
                ProviderSync(.ldap, server.accounts, Configuration(), Leadership { [] }, logger)
            )
            let job = ScheduledJob.alwaysDue(sync.job)
            await job.runStep()
            #expect(sync.problem != nil)
            #expect(job.lastSuccess == .zero)
        }
    }
}
