import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Projections
import Testing

private let keyAlgorithm = "signed_curve25519"

/// Tests of the guarantees that end-to-end encryption relies on when consecutive requests reach
/// different nodes.
@Suite("End-to-end encryption in a cluster")
struct ClusterEncryptionTests {
    /// Claims a one-time key and returns its ID, or nil if the request fails or returns no key.
    private func claim(
        _ device: String,
        of alice: TestUser,
        by bob: TestUser
    ) async throws -> String? {
        let response = try await bob.ask(
            "POST",
            "/keys/claim",
            #"{"one_time_keys":{"\#(alice.id)":{"\#(device)":"\#(keyAlgorithm)"}}}"#
        )
        guard response.status == 200 else { return nil }
        return response.json["one_time_keys"]?[alice.id]?[device]?.members?.first?.key
    }

    @Test(
        "Each one-time key is claimed at most once across nodes, even while the leader is partitioned"
    )
    func claims() async throws {
        try await TestCluster.run({ $0.deadlineMilliseconds = 2_000 }) { cluster in
            let servers = cluster.servers
            let alice = try await servers[0].user("alice")
            let bob = try await servers[1].user("bob")
            let device = try await alice.device
            let names = (0..<60).map { "\($0)" }
            let fallback = #","fallback_keys":{"\#(keyAlgorithm):F":{"key":"f","fallback":true}}"#
            try await alice.upload(names, more: fallback).expect(200)
            let partition = servers[0].node.map.partition(of: alice.id)
            let leader = servers.firstIndex { server in
                server.node.partitions().contains { $0.partition == partition && $0.isLeader }
            }
            var claimed = try await withThrowingTaskGroup(of: String?.self) {
                group -> [String] in
                for number in 0..<36 {
                    let other = bob.at(servers[number % 3])
                    group.addTask { try await claim(device, of: alice, by: other) }
                }
                var claimed: [String] = []
                var responseCount = 0
                for try await name in group {
                    responseCount += 1
                    if responseCount == 9 { cluster.cutOff(leader) }
                    if let name { claimed.append(name) }
                }
                return claimed
            }
            cluster.cutOff(nil)
            // A lost response may have consumed a key. No key is returned twice, and the fallback
            // key follows the last one.
            for turn in 0..<1_000 where claimed.last != "\(keyAlgorithm):F" {
                if let name = try await claim(device, of: alice, by: bob.at(servers[turn % 3])) {
                    claimed.append(name)
                }
            }
            #expect(claimed.last == "\(keyAlgorithm):F")
            #expect(claimed.count > 1 && Set(claimed).count == claimed.count)
            // A client that did not receive the response to its upload retries it on another node.
            try await alice.at(servers[2]).upload(names).expect(200)
            #expect(try await claim(device, of: alice, by: bob) == "\(keyAlgorithm):F")
        }
    }

    @Test(
        "A to-device message sent through two nodes is delivered once and then deleted on every node"
    )
    func messages() async throws {
        try await TestCluster.run { cluster in
            let servers = cluster.servers
            let alice = try await servers[0].user("alice")
            let bob = try await servers[1].user("bob")
            func sync(_ server: Int, _ since: String?) async throws -> ([String], String) {
                let path = "/sync" + (since.map { "?since=\($0)" } ?? "")
                let response = try await bob.at(servers[server]).get(path)
                let events = response["to_device"]?["events"]?.elements ?? []
                let next = try #require(response["next_batch"]?.string)
                return (events.compactMap { $0["content"]?["text"]?.string }, next)
            }
            let start = try await sync(0, nil).1
            for (number, text) in ["a", "a", "b", "b", "a"].enumerated() {
                try await alice.at(servers[number % 3]).put(
                    "/sendToDevice/m.test/\(text)",
                    #"{"messages":{"\#(bob.id)":{"*":{"text":"\#(text)"}}}}"#
                )
            }
            let (first, behind) = try await sync(2, start)
            #expect(first == ["a", "b"])
            #expect(try await sync(1, start).0 == first)
            for server in 0..<3 { #expect(try await sync(server, behind).0 == []) }
        }
    }

    @Test(
        "When two devices back up the same session on different nodes, every node keeps the better key"
    )
    func backups() async throws {
        try await TestCluster.run { cluster in
            let servers = cluster.servers
            let desktop = try await servers[0].user("alice")
            let phone = try await desktop.secondDevice().at(servers[1])
            let version = try #require(
                try await desktop.post(
                    "/room_keys/version",
                    #"{"algorithm":"a","auth_data":{}}"#
                )["version"]?.string
            )
            @Sendable func put(_ user: TestUser, first: Int) async throws -> JSONValue {
                try await user.put(
                    "/room_keys/keys/!a:t/s?version=\(version)",
                    #"{"first_message_index":\#(first),"forwarded_count":0,"is_verified":true,"#
                        + #""session_data":{"first":\#(first)}}"#
                )
            }
            async let late = put(desktop, first: 7)
            async let early = put(phone, first: 2)
            let results = try await [late, early]
            #expect(results.map { $0["count"]?.integer } == [1, 1])
            for server in servers {
                let user = desktop.at(server)
                let key = try await user.get("/room_keys/keys/!a:t/s?version=\(version)")
                #expect(key["first_message_index"]?.integer == 2)
                let backupInfo = try await user.get("/room_keys/version")
                #expect(results.contains { $0["etag"] == backupInfo["etag"] })
            }
        }
    }
}
