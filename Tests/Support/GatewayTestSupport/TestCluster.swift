package import Encryption
package import GatewayCore
import Homeserver
package import KeyValue
package import MessageLog
import MultiRaft
import Partitions
package import Primitives
import Projections
import Queries
import Synchronization

/// An in-process cluster of three complete servers that were bootstrapped together. Peer messages
/// are delivered in memory unless a node is cut off.
package final class TestCluster: Sendable {
    package typealias Store = MemoryKeyValueStore

    /// The identity, storage and network connection of one server in the cluster.
    package struct ServerSlot: Sendable {
        package let id: NodeID
        package let log = Store(families: LogFamilies.all + [.default], durability: .synced)
        package let ring: ClusterKeyRing
        package fileprivate(set) var watermark = DurabilityWatermark(bootEpoch: 0)
        fileprivate let network: MemoryNetwork

        func join(_ node: Node<Store>) { network.join(node, as: id) }
        func send(_ envelopes: [(to: NodeID, message: PeerMessage)]) {
            network.carry(envelopes, from: id)
        }
    }

    fileprivate final class MemoryNetwork: Sendable {
        private struct State: Sendable {
            var nodes: [NodeID: Node<Store>] = [:]
            var cutOff: Set<NodeID> = []
        }
        private let state = Mutex(State())

        func join(_ node: Node<Store>, as id: NodeID) { state.withLock { $0.nodes[id] = node } }

        func cut(_ nodes: Set<NodeID>) { state.withLock { $0.cutOff = nodes } }

        func carry(_ envelopes: [(to: NodeID, message: PeerMessage)], from sender: NodeID) {
            for envelope in envelopes {
                let receiver = state.withLock { state in
                    state.cutOff.contains(sender) || state.cutOff.contains(envelope.to)
                        ? nil : state.nodes[envelope.to]
                }
                receiver?.receive(envelope.message)
            }
        }
    }

    package let servers: [TestServer]
    private let network: MemoryNetwork

    package static func run(
        _ adjust: (inout GatewaySettings) -> Void = { _ in },
        _ body: (TestCluster) async throws -> Void
    ) async throws {
        var settings = GatewaySettings.forTests
        settings.publicBaseURL = nil
        adjust(&settings)
        let cluster = try await TestCluster(settings)
        do {
            try await body(cluster)
        } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    private init(_ settings: GatewaySettings) async throws {
        let network = MemoryNetwork()
        self.network = network
        let ring = ClusterKeyRing.create(
            root: SecretKey([UInt8](repeating: 7, count: 32)),
            milliseconds: 1_700_000_000_000,
            random: { randomBytes($0) }
        )
        let ids = (1...3 as ClosedRange<UInt32>).map { NodeID($0) }
        let slots = try ids.map { id in
            var slot = ServerSlot(id: id, ring: ring, network: network)
            var bootstrap = Bootstrap(
                ClusterID(bytes: ring.clusterID),
                clock: HybridTimestamp(milliseconds: 1_700_000_000_000),
                level: .latest
            )
            for partition in PartitionMap(count: 4).groups {
                var log = try MessageLog.recover(partition, from: slot.log, watermark: nil).log
                try bootstrap.begin(
                    &log,
                    as: ReplicaID(of: id),
                    voters: ids.map { ReplicaID(of: $0) }
                )
            }
            try slot.log.write(bootstrap.rows, sync: true)
            for entry in bootstrap.watermarks { slot.watermark.set(entry) }
            return slot
        }
        let reading = ReadSettings(serverName: TestServer.name, timelineNumber: 1)
        // The servers start concurrently, because each one serves requests only once there is a
        // quorum.
        servers = try await withThrowingTaskGroup(of: (NodeID, TestServer).self) { group in
            for slot in slots {
                group.addTask {
                    (slot.id, try await TestServer(settings, reading, AccountLimits(), in: slot))
                }
            }
            var started: [(NodeID, TestServer)] = []
            for try await server in group { started.append(server) }
            return started.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    /// Partitions the server with the given index from the others, or heals the partition if
    /// `number` is nil.
    package func cutOff(_ number: Int?) {
        network.cut(number.map { [NodeID(UInt32($0 + 1))] } ?? [])
    }

    private func stop() async { for server in servers { await server.stop() } }
}

extension TestUser {
    /// Returns the same user, with the same token, on another server of the cluster.
    package func at(_ server: TestServer) -> TestUser {
        TestUser(server: server, id: id, token: token)
    }
}
