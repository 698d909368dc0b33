import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import MultiRaft
import Primitives
import Projections
import Testing

/// Tests the choice of a partition, and thus of a region, for new and upgraded rooms.
@Suite("The region of a room")
struct RoomRegionTests {
    private static let versions = RoomVersion.allCases.map(\.rawValue)

    /// Runs `body` with Alice on one node each in `eu`, `us` and `asia`. The first two regions get
    /// the reserved partitions 3 and 4, and none is left for the third.
    private func withRegions(
        hasPolicy: Bool = true,
        _ body: ([TestUser]) async throws -> Void
    ) async throws {
        try await TestCluster.run({ _ in }) { cluster in
            let alice = try await cluster.servers[0].user("alice")
            let gateway = cluster.servers[0].gateway
            for (server, region) in zip(cluster.servers, ["eu", "us", "asia"]) {
                let label = ChangeNode(server.node.number, .label(region: region, zone: ""))
                _ = try await gateway.perform(.changeNode(label), in: .control)
            }
            if hasPolicy {
                let policy = SetPlacementPolicy(PlacementPolicy(homeRegion: "eu", goal: .region))
                _ = try await gateway.perform(.setPlacementPolicy(policy), in: .control)
            }
            for server in cluster.servers { try await server.node.readBarrier([.control]) }
            try await body(cluster.servers.map { alice.at($0) })
        }
    }

    private func partition(of room: String) -> UInt16 {
        PartitionMap(count: 4).partition(of: room).raw
    }

    @Test("A room of any version is created in the region of the node, or in the requested region")
    func creation() async throws {
        try await withRegions { alice in
            for version in Self.versions {
                let plain = #"{"room_version":"\#(version)"}"#
                let named = #"{"room_version":"\#(version)","io.warbler.region":"us"}"#
                var found: [UInt16] = []
                for (node, body) in [(0, plain), (1, plain), (0, named), (2, plain)] {
                    let room = try await alice[node].createRoom(body)
                    found.append(partition(of: room))
                }
                #expect(found == [3, 4, 4, 1] || found == [3, 4, 4, 2], "version \(version)")
            }
        }
    }

    @Test("An account belongs to its node's region, or to the region of an interrupted creation")
    func accounts() async throws {
        try await withRegions { alice in
            let servers = alice.map(\.server)
            let bound = UserID(trusted: "@bound:\(servers[0].node.serverName)")
            #expect(try await servers[1].gateway.placeAccount(bound) == PartitionID(4))
            for (node, name, isRegional) in [
                (0, "eva", false), (1, "sam", true), (2, "mei", false), (0, "bound", true),
            ] {
                let user = try await servers[node].user(name)
                let id = UserID(trusted: user.id)
                for server in servers {
                    #expect(try await server.gateway.account(id) != nil)
                    let expected =
                        isRegional ? PartitionID(4) : server.node.map.hashPartition(of: id)
                    #expect(server.node.partition(of: id) == expected)
                    _ = try await user.at(server).createRoom("{}")
                }
            }
        }
    }

    @Test("An upgrade through a node in another region keeps the room's region")
    func upgrade() async throws {
        try await withRegions { alice in
            for creator in alice[1...] {
                let first = try await creator.createRoom(#"{"room_version":"10"}"#)
                var room = first
                for version in ["11", "12"] {
                    let body = #"{"new_version":"\#(version)"}"#
                    let response = try await alice[0].post("/rooms/\(room)/upgrade", body)
                    room = try #require(response["replacement_room"]?.string)
                    #expect(partition(of: room) == partition(of: first))
                }
            }
        }
    }

    @Test("Without a placement policy, rooms are created in shared partitions")
    func withoutPolicy() async throws {
        try await withRegions(hasPolicy: false) { alice in
            for version in Self.versions {
                let body = #"{"room_version":"\#(version)","io.warbler.region":"us"}"#
                let room = try await alice[0].createRoom(body)
                #expect(partition(of: room) <= 2)
            }
        }
    }

    @Test("An unknown region is refused with the list of regions, and reserves no alias")
    func unknownRegion() async throws {
        try await withRegions { alice in
            for region in ["mars", "", "EU"] {
                let body = #"{"room_alias_name":"tea","io.warbler.region":"\#(region)"}"#
                let response = try await alice[0].ask("POST", "/createRoom", body)
                response.expect(400, "M_INVALID_PARAM")
                #expect(response.text.contains("asia, eu, us"))
            }
            _ = try await alice[0].createRoom(#"{"room_alias_name":"tea"}"#)
        }
    }

    @Test("A server without regions refuses every region")
    func withoutRegions() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            try await alice.ask("POST", "/createRoom", #"{"io.warbler.region":"eu"}"#)
                .expect(400, "M_INVALID_PARAM")
        }
    }
}
