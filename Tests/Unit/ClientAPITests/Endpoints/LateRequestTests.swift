import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Platform
import Testing

/// Tests requests whose caller loses access while they wait in the fair queue.
@Suite("Late requests")
struct LateRequestTests {
    /// Returns the status of a request that waits in `queue` while its user is locked.
    private func status(
        waitingIn queue: String,
        of user: TestUser,
        _ request: @escaping @Sendable () async throws -> TestResponse
    ) async throws -> Int {
        let (gateway, gate) = (user.server.gateway, Semaphore())
        await withCheckedContinuation { isBlocking in
            Task(executorPreference: gateway.userExecutor(for: UserID(trusted: queue))) {
                isBlocking.resume()
                gate.wait()
            }
        }
        let status = Task { try await request().status }
        do {
            defer { gate.signal() }
            // A request becomes late only through the passing of time.
            repeat {
                try await Task.sleep(for: .milliseconds(10))
            } while gateway.requestsInFlight == 0
            try await Task.sleep(for: .milliseconds(300))
            try await RoleDirectory(gateway).lock(
                UserID(trusted: user.id),
                for: .byAdministrator,
                true
            )
        }
        return try await status.value
    }

    @Test("A session neither reads nor writes after a lock", arguments: ["GET", "PUT"])
    func session(method: String) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let path = "/rooms/\(try await alice.createRoom())/state/m.room.topic"
            try await alice.ask("PUT", path, #"{"topic":"before"}"#).expect(200)
            let status = try await status(waitingIn: alice.id, of: alice) {
                try await alice.ask(method, path, #"{"topic":"after"}"#)
            }
            #expect(status == 401)
            try await RoleDirectory(server.gateway).lock(
                UserID(trusted: alice.id),
                for: .byAdministrator,
                false
            )
            #expect(try await alice.ask("GET", path).json["topic"] == "before")
        }
    }

    @Test("Another kind of credential is verified again")
    func holder() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let id = try await alice.schedule("a", in: try await alice.createRoom())
            let path = "/_matrix/client/unstable/org.matrix.msc4140/delayed_events/\(id)/restart"
            let status = try await status(waitingIn: "delayed events of \(alice.id)", of: alice) {
                try await server.ask("POST", path)
            }
            #expect(status == 403)
        }
    }
}
