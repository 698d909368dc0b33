import AdminAPI
import AdminProtocol
import AuditLog
import GatewayCore
import GatewayTestSupport
import Homeserver
import KeyFiles
import MatrixModel
import NodeStorage
import Platform
import Queries
import Testing

@Suite("Locks on one node", .timeLimit(.minutes(5)))
struct LocalLockTests {
    @Test("A local lock outlasts a restart, and is submitted once")
    func submission() async throws {
        try await withDirectory { directory in
            let configuration = try TestNode.configuration(in: directory)
            var users: [UserID] = []
            try await TestNode.run(with: configuration) { test in
                users = try await [test.createUser("anna"), test.createUser("ben")]
                let locks = LocalLocks(test.gateway, test.files.keyRings.seal)
                for user in users { try locks.setLocked(true, for: user) }
                try locks.setLocked(false, for: users[1])
            }
            try await TestNode.run(with: configuration) { test in
                let locks = LocalLocks(test.gateway, test.files.keyRings.seal)
                try locks.load()
                #expect(try await test.gateway.account(users[0])?.hasPendingLock == true)
                try await [locks.job].run("local-locks")
                try locks.load()
                let anna = try #require(await test.gateway.account(users[0]))
                #expect(anna.locks == .byAdministrator && !anna.hasPendingLock)
                #expect(try await test.gateway.account(users[1])?.locks.isEmpty == true)
            }
        }
    }

    @Test("Reads cannot fill the audit spool, which a local lock needs")
    func spoolReserve() async throws {
        try await TestNode.run { test in
            let spool = test.files.auditSpool
            let details = (0..<100).map { AuditDetail("n\($0)", String(repeating: "x", count: 99)) }
            #expect(throws: AdminFailure.self) {
                for _ in 0..<1_000 {
                    try spool.add(AuditEvent("user.list", details: details), isRead: true)
                }
            }
            try spool.add(AuditEvent("user.lock", details: details))
        }
    }
}
