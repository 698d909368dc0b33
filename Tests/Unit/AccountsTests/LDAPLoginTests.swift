import Accounts
import GatewayCore
import GatewayTestSupport
import Homeserver
import IdentityProviders
import MatrixModel
import Primitives
import Testing

/// With a directory that works: `Tests/EndToEnd/Accounts/test_ldap.py`.
@Suite("LDAP login", .timeLimit(.minutes(5)))
struct LDAPLoginTests {
    private func logIn(
        _ name: String,
        _ password: String,
        at server: TestServer
    ) async throws -> Int {
        let login = #"""
            {"type":"m.login.password","password":"\#(password)","identifier":{"type":"m.id.user","user":"\#(name)"}}
            """#
        return try await server.ask("POST", "/_matrix/client/v3/login", login).status
    }

    @Test(
        "While LDAP is unreachable, local passwords still work and other logins return 503"
    )
    func unreachable() async throws {
        // No server listens on this port.
        let nowhere = LDAPAddress(host: "127.0.0.1", port: 1, isTLS: true)
        let settings = LDAPSettings(addresses: [nowhere], base: "dc=example")
        try await TestServer.run({ $0.ldap = settings }) { server in
            _ = try await server.user("alice")
            for name in ["alice", "bob"] {
                #expect(try await logIn(name, "wrong", at: server) == 503)
            }
            #expect(!server.internalErrors.take().isEmpty)
            #expect(try await logIn("alice", "secret-alice", at: server) == 200)
        }
    }

    @Test("While LDAP is unreachable, a correct password that needs MFA fails like a wrong one")
    func noOracle() async throws {
        let nowhere = LDAPAddress(host: "127.0.0.1", port: 1, isTLS: true)
        let settings = LDAPSettings(addresses: [nowhere], base: "dc=example")
        try await TestServer.run({ $0.ldap = settings }) { server in
            _ = try await server.user("olga", as: .owner)
            for password in ["wrong", "secret-olga"] {
                #expect(try await logIn("olga", password, at: server) == 503)
            }
            #expect(!server.internalErrors.take().isEmpty)
        }
    }

    @Test(
        "A rejected login is delayed to the next whole second, however long the check took",
        arguments: [(0, 1_005), (1, 1_005), (999, 1_005), (1_000, 2_005), (2_500, 3_005)]
            as [(UInt64, UInt64)]
    )
    func constantTimeDelay(later: UInt64, end: UInt64) {
        let asked = MonotonicTime(milliseconds: 5)
        let answered = ConstantTimeDelay.fullSecond(
            since: asked,
            now: asked.adding(milliseconds: later)
        )
        #expect(answered == MonotonicTime(milliseconds: end))
    }
}
