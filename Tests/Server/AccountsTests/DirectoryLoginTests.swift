import Accounts
import GatewayCore
import GatewayTestSupport
import MatrixModel
import Primitives
import Providers
import Testing

/// With a directory that works: `Tests/Integration/tests/test_directory.py`.
@Suite("Logging in by a directory", .timeLimit(.minutes(5)))
struct DirectoryLoginTests {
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
        "While the directory is away, passwords of this server's own let people in, and others are told so"
    )
    func away() async throws {
        // Nobody listens there.
        let nowhere = LDAPAddress(host: "127.0.0.1", port: 1, isTLS: true)
        let settings = LDAPSettings(addresses: [nowhere], base: "dc=example")
        try await TestServer.run({ $0.directory = settings }) { server in
            _ = try await server.user("alice")
            for name in ["alice", "bob"] {
                #expect(try await logIn(name, "wrong", at: server) == 503)
            }
            #expect(!server.troubles.take().isEmpty)
            #expect(try await logIn("alice", "secret-alice", at: server) == 200)
        }
    }

    @Test(
        "Who is refused hears it after whole seconds, whatever took how long",
        arguments: [(0, 1_005), (1, 1_005), (999, 1_005), (1_000, 2_005), (2_500, 3_005)]
            as [(UInt64, UInt64)]
    )
    func evenTime(later: UInt64, end: UInt64) {
        let asked = MonotonicTime(milliseconds: 5)
        let answered = EvenTime.fullSecond(since: asked, now: asked.adding(milliseconds: later))
        #expect(answered == MonotonicTime(milliseconds: end))
    }
}
