import Credentials
import GatewayCore
import GatewayTestSupport
import MatrixModel
import Testing

/// Tests of token validation and revocation across nodes.
@Suite("Access tokens in a cluster")
struct ClusterTokenTests {
    /// Repeats a request until it returns `status`, and records an issue if it never does.
    private func until(
        _ status: Int,
        _ user: TestUser,
        _ sourceLocation: SourceLocation = #_sourceLocation
    ) async throws -> TestResponse? {
        for _ in 0..<20_000 {
            let response = try await user.ask("GET", "/account/whoami")
            if response.status == status { return response }
        }
        Issue.record("\(status) never came", sourceLocation: sourceLocation)
        return nil
    }

    @Test("A token is valid on every node, and revoking it on one node revokes it on all")
    func revoked() async throws {
        try await TestCluster.run { cluster in
            let alice = try await cluster.servers[0].user("alice")
            for server in cluster.servers { try await alice.at(server).get("/account/whoami") }
            try await alice.at(cluster.servers[1]).post("/logout")
            for server in cluster.servers { _ = try await until(401, alice.at(server)) }
        }
    }

    @Test("A partitioned node returns 503 for every token, whether or not it is cached")
    func partitionedNode() async throws {
        try await TestCluster.run({ $0.accountContact.lostMilliseconds = 2_000 }) { cluster in
            let alone = cluster.servers[2]
            let alice = try await cluster.servers[0].user("alice")
            let phone = try await alice.secondDevice()
            try await alice.at(alone).get("/account/whoami")
            cluster.cutOff(2)
            // The partitioned node has never seen the phone's token and does not receive its
            // revocation.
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
