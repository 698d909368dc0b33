package import Encryption
package import GatewayCore
import Homeserver
package import KeyValue
import Keyspace
package import MessageLog
import MultiRaft
import Partitions
package import Primitives
import Reading
import Synchronization

/// Three whole servers in this process that were founded together. What their nodes say to each other goes
/// from memory to memory, unless one is cut off.
package final class TestCluster: Sendable {
    package typealias Store = MemoryKeyValueStore

    /// Where a server is in the cluster.
    package struct Place: Sendable {
        package let id: NodeID
        package let log = Store(families: LogFamilies.all + [.default], durability: .synced)
        package let ring: ClusterRing
        package fileprivate(set) var mark = Mark(incarnation: 0)
        fileprivate let wires: Wires

        func join(_ node: Node<Store>) { wires.join(node, as: id) }
        func send(_ letters: [(to: NodeID, message: PeerMessage)]) {
            wires.carry(letters, from: id)
        }
    }

    fileprivate final class Wires: Sendable {
        private struct State: Sendable {
            var nodes: [NodeID: Node<Store>] = [:]
            var cutOff: Set<NodeID> = []
        }
        private let state = Mutex(State())

        func join(_ node: Node<Store>, as id: NodeID) { state.withLock { $0.nodes[id] = node } }

        func cut(_ nodes: Set<NodeID>) { state.withLock { $0.cutOff = nodes } }

        func carry(_ letters: [(to: NodeID, message: PeerMessage)], from sender: NodeID) {
            for letter in letters {
                let receiver = state.withLock { state in
                    state.cutOff.contains(sender) || state.cutOff.contains(letter.to)
                        ? nil : state.nodes[letter.to]
                }
                receiver?.receive(letter.message)
            }
        }
    }

    package let servers: [TestServer]
    private let wires: Wires

    package static func run(
        _ adjust: (inout GatewaySettings) -> Void = { _ in },
        _ body: (TestCluster) async throws -> Void
    ) async throws {
        var settings = GatewaySettings(serverName: TestServer.name, rates: .lifted)
        settings.registration = .open
        settings.passwordCost = PasswordCost(passes: 1, memoryKiB: 64, lanes: 1)
        settings.tellsPeople = false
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
        let wires = Wires()
        self.wires = wires
        let ring = ClusterRing.create(
            root: SecretKey([UInt8](repeating: 7, count: 32)),
            milliseconds: 1_700_000_000_000,
            random: { randomBytes($0) }
        )
        let ids = (1...3 as ClosedRange<UInt32>).map { NodeID($0) }
        let places = try ids.map { id in
            var place = Place(id: id, ring: ring, wires: wires)
            var founding = Founding(
                ClusterID(bytes: ring.clusterID),
                clock: HybridTimestamp(milliseconds: 1_700_000_000_000)
            )
            for partition in PartitionMap(count: 4).groups {
                var log = try MessageLog.recover(partition, from: place.log, mark: nil).log
                try founding.begin(
                    &log,
                    as: ReplicaID(of: id),
                    voters: ids.map { ReplicaID(of: $0) }
                )
            }
            try place.log.write(founding.rows, sync: true)
            for entry in founding.marks { place.mark.set(entry) }
            return place
        }
        let reading = ReadSettings(serverName: TestServer.name, incarnation: 1)
        // Each serves only once there is a majority.
        servers = try await withThrowingTaskGroup(of: (NodeID, TestServer).self) { group in
            for place in places {
                group.addTask {
                    (place.id, try await TestServer(settings, reading, AccountLimits(), in: place))
                }
            }
            var started: [(NodeID, TestServer)] = []
            for try await server in group { started.append(server) }
            return started.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    /// Nothing reaches this server from the others any more, nor them from it.
    package func cutOff(_ number: Int?) {
        wires.cut(number.map { [NodeID(UInt32($0 + 1))] } ?? [])
    }

    private func stop() async { for server in servers { await server.stop() } }
}

extension TestUser {
    /// The same user, with the same token, at another server of the cluster.
    package func at(_ server: TestServer) -> TestUser {
        TestUser(server: server, id: id, token: token)
    }
}
