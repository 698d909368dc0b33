import GatewayCore
import GatewayTestSupport
import Homeserver
import Keyspace
import MatrixModel
import MultiRaft
import Partitions
import Testing

private let usual = "signed_curve25519"

/// What clients that encrypt rest on, where each request goes to another node.
@Suite("Encryption at several nodes")
struct ClusterEncryptionTests {
    /// The name of the key that somebody is handed; nil where the node answers none.
    private func claim(
        _ device: String,
        of alice: TestUser,
        by bob: TestUser
    ) async throws -> String? {
        let answer = try await bob.ask(
            "POST",
            "/keys/claim",
            #"{"one_time_keys":{"\#(alice.id)":{"\#(device)":"\#(usual)"}}}"#
        )
        guard answer.status == 200 else { return nil }
        return answer.json["one_time_keys"]?[alice.id]?[device]?.members?.first?.key
    }

    @Test(
        "Each one-time key is handed out once, at whichever node, also while its leader is cut off"
    )
    func claims() async throws {
        try await TestCluster.run({ $0.deadlineMilliseconds = 2_000 }) { cluster in
            let servers = cluster.servers
            let alice = try await servers[0].user("alice")
            let bob = try await servers[1].user("bob")
            let device = try await alice.device
            let names = (0..<60).map { "\($0)" }
            let fallback = #","fallback_keys":{"\#(usual):F":{"key":"f","fallback":true}}"#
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
                var answers = 0
                for try await name in group {
                    answers += 1
                    if answers == 9 { cluster.cutOff(leader) }
                    if let name { claimed.append(name) }
                }
                return claimed
            }
            cluster.cutOff(nil)
            // An answer that was lost may have cost a key. None comes again, and then there is the fallback key.
            for turn in 0..<1_000 where claimed.last != "\(usual):F" {
                if let name = try await claim(device, of: alice, by: bob.at(servers[turn % 3])) {
                    claimed.append(name)
                }
            }
            #expect(claimed.last == "\(usual):F")
            #expect(claimed.count > 1 && Set(claimed).count == claimed.count)
            // Whoever never heard that their upload had come repeats it, at another node.
            try await alice.at(servers[2]).upload(names).expect(200)
            #expect(try await claim(device, of: alice, by: bob) == "\(usual):F")
        }
    }

    @Test(
        "A message that is sent at two nodes comes once, and is gone for the node that was not asked"
    )
    func messages() async throws {
        try await TestCluster.run { cluster in
            let servers = cluster.servers
            let alice = try await servers[0].user("alice")
            let bob = try await servers[1].user("bob")
            func sync(_ server: Int, _ since: String?) async throws -> ([String], String) {
                let path = "/sync" + (since.map { "?since=\($0)" } ?? "")
                let answer = try await bob.at(servers[server]).get(path)
                let events = answer["to_device"]?["events"]?.elements ?? []
                let next = try #require(answer["next_batch"]?.string)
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
        "Two devices back up the same session at two nodes: the better key stays, and both see that"
    )
    func backups() async throws {
        try await TestCluster.run { cluster in
            let servers = cluster.servers
            let desk = try await servers[0].user("alice")
            let phone = try await desk.secondDevice().at(servers[1])
            let version = try #require(
                try await desk.post(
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
            async let late = put(desk, first: 7)
            async let early = put(phone, first: 2)
            let tallies = try await [late, early]
            #expect(tallies.map { $0["count"]?.integer } == [1, 1])
            for server in servers {
                let user = desk.at(server)
                let key = try await user.get("/room_keys/keys/!a:t/s?version=\(version)")
                #expect(key["first_message_index"]?.integer == 2)
                let told = try await user.get("/room_keys/version")
                #expect(tallies.contains { $0["etag"] == told["etag"] })
            }
        }
    }
}
