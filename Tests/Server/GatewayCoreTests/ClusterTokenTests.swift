import GatewayCore
import GatewayTestSupport
import Identity
import MatrixModel
import Testing

@Suite("Tokens at several nodes")
struct ClusterTokenTests {
    /// Asks until the answer is the one that has to come.
    private func until(
        _ status: Int,
        _ user: TestUser,
        _ sourceLocation: SourceLocation = #_sourceLocation
    ) async throws -> TestResponse? {
        for _ in 0..<20_000 {
            let answer = try await user.ask("GET", "/account/whoami")
            if answer.status == status { return answer }
        }
        Issue.record("\(status) never came", sourceLocation: sourceLocation)
        return nil
    }

    @Test("A token holds at every node, and ends at all of them where it is revoked at one")
    func revoked() async throws {
        try await TestCluster.run { cluster in
            let alice = try await cluster.servers[0].user("alice")
            for server in cluster.servers { try await alice.at(server).get("/account/whoami") }
            try await alice.at(cluster.servers[1]).post("/logout")
            for server in cluster.servers { _ = try await until(401, alice.at(server)) }
        }
    }

    @Test("A node that has lost touch lets nobody in, whether it remembers the token or not")
    func outOfTouch() async throws {
        try await TestCluster.run({ $0.accountContact.lostMilliseconds = 2_000 }) { cluster in
            let alone = cluster.servers[2]
            let alice = try await cluster.servers[0].user("alice")
            let phone = try await alice.secondDevice()
            try await alice.at(alone).get("/account/whoami")
            cluster.cutOff(2)
            // That node never saw the phone's token, and does not hear that it is revoked.
            try await phone.post("/logout")
            let refused = try await until(503, alice.at(alone))
            #expect(
                refused?.json["error"]?.string?.contains("cannot reach the rest of the cluster")
                    == true
            )
            #expect(try await phone.at(alone).ask("GET", "/account/whoami").status == 503)
            cluster.cutOff(nil)
            _ = try await until(200, alice.at(alone))
            _ = try await until(401, phone.at(alone))
        }
    }
}
