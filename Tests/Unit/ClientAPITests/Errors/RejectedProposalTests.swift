import GatewayCore
import GatewayTestSupport
import HTTPService
import MatrixModel
import MultiRaft
import Testing

/// Tests that no successful write bypasses `propose`. A request whose proposal the Raft core
/// rejects must fail and have no effect.
@Suite("Rejected Raft proposals")
struct RejectedProposalTests {
    struct Attempt: Sendable {
        let name: String
        let method: String
        let path: String
        let request: ReadyRequest
        let scene: Scene

        func ask() async throws -> TestResponse {
            try await scene.server.ask(
                method,
                path,
                request.body,
                token: (request.caller ?? scene.alice).token,
                fields: request.fields
            )
        }

        var isUnlogged: Bool { ReadyRequests.unlogged[name] != nil }

        /// The fields of the JSON body that `BadInputTests` does not test with invalid values.
        var fieldsWithoutSample: [String] {
            guard let body = request.body,
                case .object(let members) = try? JSONValue(parsing: Array(body.utf8))
            else { return [] }
            let samples = SampleRequests(user: scene.alice.id, room: "", event: "", alias: "")
            let listed = samples.bodies()[name, default: []].map(\.field)
            return members.map { "\($0.key)" }.filter { !listed.contains($0) }
        }
    }

    /// Prepares a request for every route other than GET, and records an issue for each route that
    /// has none.
    private func attempts(_ server: TestServer) async throws -> [Attempt] {
        var attempts: [Attempt] = []
        var unused = Set(ReadyRequests.all.keys)
        for (number, route) in TestServer.routes.enumerated() where route.method != .get {
            let name = "\(route.method.name) \(short(route.template))"
            // A ping writes nothing, and succeeds only with a running application service.
            if name.hasSuffix("/appservice/{appserviceId}/ping") { continue }
            guard let make = ReadyRequests.all[name] else {
                Issue.record("no request is prepared for \(route.method.name) \(route.template)")
                continue
            }
            unused.remove(name)
            let scene = try await Scene(server, number: number)
            let request = try await make(scene)
            attempts.append(
                Attempt(
                    name: name,
                    method: route.method.name,
                    path: request.path(route.template),
                    request: request,
                    scene: scene
                )
            )
        }
        #expect(unused.sorted() == [], "requests for endpoints that are not there")
        #expect(!attempts.contains { $0.path.contains("{") }, "a place of a path is left open")
        return attempts
    }

    /// Returns the path without a prefix such as `/_matrix/client/r0`.
    private func short(_ template: String) -> String {
        // The short path of a page has the same request as its long path.
        guard template.hasPrefix("/_") else { return "/warbler" + template }
        return template.split(separator: "/", maxSplits: 3).last.map { "/" + $0 } ?? template
    }

    /// Runs `body` on a server with an OIDC provider, because some requests come from the provider.
    private func run(
        _ adjust: @escaping (inout GatewaySettings) -> Void = { _ in },
        _ body: (TestServer) async throws -> Void
    ) async throws {
        try await IdentityProvider.with { provider in
            try await TestServer.run(
                {
                    adjust(&$0)
                    $0.openIDProviders = [provider.settings()]
                },
                body
            )
        }
    }

    @Test(
        "Each prepared request succeeds and writes to the log, unless it is listed as unlogged"
    )
    func accepted() async throws {
        try await run { server in
            let attempts = try await attempts(server)
            var withoutLogEntry: Set<String> = []
            for attempt in attempts {
                #expect(attempt.fieldsWithoutSample == [], "add to SampleRequests: \(attempt.name)")
                try await server.settle()
                let before = server.positions()
                let response = try await attempt.ask()
                #expect((200..<400).contains(response.status), "\(attempt.name): \(response.text)")
                if server.positions() == before { withoutLogEntry.insert(attempt.name) }
            }
            #expect(withoutLogEntry.sorted() == ReadyRequests.unlogged.keys.sorted())
        }
    }

    @Test(
        "While proposals are rejected, each write fails without effect, and afterwards each one succeeds"
    )
    func refused() async throws {
        try await run { settings in
            // Requests must fail at once instead of retrying until proposals are accepted.
            settings.deadlineMilliseconds = 1
        } _: { server in
            let attempts = try await attempts(server)
            #expect(attempts.count > 70)
            try await server.settle()
            let before = try server.rows()
            server.node.acceptProposals(false)
            for attempt in attempts {
                let response = try await attempt.ask()
                if attempt.isUnlogged {
                    #expect(
                        (200..<400).contains(response.status),
                        "\(attempt.name): \(response.text)"
                    )
                } else {
                    #expect(
                        (500..<600).contains(response.status),
                        "\(attempt.name): \(response.text)"
                    )
                    // Token endpoints return no Matrix error code, because clients would treat it
                    // as a logout.
                    let isQuiet = response.head.contains("text/plain") || response.isPage
                    #expect(
                        isQuiet == response.errorCode.isEmpty,
                        "\(attempt.name): \(response.text)"
                    )
                    #expect(response.head.contains("Retry-After: "), "\(attempt.name)")
                }
            }
            // Reads still succeed.
            let reader = try #require(attempts.first).scene
            _ = try await reader.alice.get("/sync")
            _ = try await reader.alice.get("/rooms/\(reader.room)/messages?dir=b")
            server.node.acceptProposals(true)
            try await server.settle()
            let after = try server.rows()
            #expect(after.count == before.count)
            #expect(after.filter { before[$0.key] != $0.value }.keys.sorted(by: isBefore) == [])
            for attempt in attempts {
                let response = try await attempt.ask()
                #expect((200..<400).contains(response.status), "\(attempt.name): \(response.text)")
            }
        }
    }

    private func isBefore(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        one.lexicographicallyPrecedes(other)
    }
}
