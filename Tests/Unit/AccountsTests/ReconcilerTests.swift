import Commands
import Credentials
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Platform
import Primitives
import Queries
import Testing

@Suite("The reconciliation job", .timeLimit(.minutes(5)))
struct ReconcilerTests {
    @Test("The job ends no session without a recovery, and its sign-out is a soft logout")
    func signOut() async throws {
        try await TestServer.run { server in
            let (alice, gateway) = (try await server.user("alice"), server.gateway)
            let mac = try gateway.mac(of: alice.token)
            let reconciler = Reconciler(gateway.commands, Leadership { [.control] })
            await ScheduledJob.alwaysDue(reconciler.job).runStep()
            let session = try await gateway.confirmedSession(mac)
            let repair = Reconcile(recovery: 1, .signOut(session.userID, locks: []))
            try await gateway.commands.perform(.reconcile(repair), in: mac.partition)
            await #expect(throws: MatrixError.sessionExpired) {
                try await gateway.confirmedSession(mac)
            }
        }
    }
}
