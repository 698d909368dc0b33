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

    /// Returns an LDAP response (RFC 4511) that lists one user, whatever the search filter is.
    private static func searchResult(for request: [UInt8], subject: String) -> [UInt8] {
        func element(_ tag: UInt8, _ parts: [UInt8]...) -> [UInt8] {
            let content = Array(parts.joined())
            return [tag, UInt8(content.count)] + content
        }
        func text(_ value: String) -> [UInt8] { element(0x04, Array(value.utf8)) }
        let lengthBytes = request[1] < 0x80 ? 0 : Int(request[1] & 0x7F)
        let messageID = Array(request.dropFirst(2 + lengthBytes).prefix(3))
        let attribute = element(0x30, text("entryUUID"), element(0x31, text(subject)))
        let entry = element(0x64, text("dc=example"), element(0x30, attribute))
        let success = element(0x65, element(0x0A, [0]), text(""), text(""))
        return element(0x30, messageID, entry) + element(0x30, messageID, success)
    }

    @Test(
        "Only the leader's LDAP sync locks a user, until the user returns",
        arguments: [true, false]
    )
    func directorySync(isLeader: Bool) async throws {
        let listed = Shared("alice")
        let respond: @Sendable ([UInt8]) -> [UInt8] = { request in
            Self.searchResult(for: request, subject: listed.withLock { $0 })
        }
        try await withTCPServer(respond: respond) { port in
            let address = LDAPAddress(host: "127.0.0.1", port: UInt16(port), isTLS: false)
            var settings = LDAPSettings(addresses: [address], base: "dc=example")
            settings.isPlaintext = true
            settings.timeoutMilliseconds = 60_000
            try await TestServer.run({ $0.ldap = settings }) { server in
                let alice = UserID(trusted: try await server.user("alice").id)
                _ = try await AccountAdministration(server.accounts).link(
                    "alice",
                    "ldap",
                    "alice",
                    true
                )
                let leadership = Leadership { isLeader ? [.control] : [] }
                let sync = try #require(
                    ProviderSync(.ldap, server.accounts, Configuration(), leadership, logger)
                )
                for (subject, isLocked) in [("bob", isLeader), ("alice", false)] {
                    listed.withLock { $0 = subject }
                    try await [sync.job].run("ldap-sync")
                    let account = try #require(try await server.gateway.account(alice))
                    #expect(account.locks.contains(.byLDAP) == isLocked)
                }
            }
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
