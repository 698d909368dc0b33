import Media
import Platform
import Primitives
import Synchronization
import Testing

/// Tests of `BlobInventory`, which queries nodes for the number of uploaded files that they lack.
@Suite("The blob inventory", .timeLimit(.minutes(5)))
struct BlobInventoryTests {
    private typealias Count = FilesHeld.Count

    /// A set of nodes and a simulated network between them.
    private final class Cluster: Sendable {
        private let inventories = Mutex<[NodeID: BlobInventory]>([:])
        private let network = WorkerPool(threads: 1)
        /// The nodes whose first incoming message has been dropped. The network drops the first
        /// message to each node.
        private let lost = Mutex<Set<NodeID>>([])

        /// Creates one node for each entry.
        ///
        /// - Parameter counts: The count that each node reports, or `nil` for a node that cannot
        ///   report one.
        init(_ counts: [UInt32: Count?]) {
            for (number, count) in counts {
                let node = NodeID(number)
                let inventory = BlobInventory(of: node, count: { $0(count) }) { [weak self] in
                    self?.deliver($0, from: node, to: $1)
                }
                inventories.withLock { $0[node] = inventory }
            }
        }

        deinit { network.stop() }

        private func deliver(_ message: FilesHeld, from node: NodeID, to other: NodeID) {
            guard !lost.withLock({ $0.insert(other).inserted }) else { return }
            network.submit { [weak self] in
                self?.inventories.withLock { $0[other] }?.take(message, from: node)
            }
        }

        func ask(
            _ nodes: Set<UInt32>,
            milliseconds: UInt64 = 30_000,
            until isEnough: (BlobInventory.Reports) -> Bool = { _ in false }
        ) -> [NodeID: Count] {
            inventories.withLock { $0[NodeID(1)]! }
                .query(Set(nodes.map { NodeID($0) }), milliseconds: milliseconds, until: isEnough)
                .counts
        }
    }

    @Test("Every node reports its missing files, even after a lost message")
    func all() {
        let counts: [UInt32: Count?] = [
            1: Count(referenced: 9, missing: 0), 2: Count(referenced: 9, missing: 4),
            3: Count(referenced: 8, missing: 0),
        ]
        let reports = Cluster(counts).ask([1, 2, 3])
        #expect(
            reports == [
                NodeID(1): Count(referenced: 9, missing: 0),
                NodeID(2): Count(referenced: 9, missing: 4),
                NodeID(3): Count(referenced: 8, missing: 0),
            ]
        )
    }

    @Test("A query stops waiting for a silent node once it has enough reports or times out")
    func silent() {
        let cluster = Cluster([1: Count(referenced: 9, missing: 0), 2: nil])
        #expect(cluster.ask([1, 2]) { $0.areFiles(on: 1) }.count == 1)
        #expect(cluster.ask([2], milliseconds: 50).isEmpty)
    }

    @Test("Only nodes that have all files count as copies")
    func copies() {
        let (whole, part) = (Count(referenced: 5, missing: 0), Count(referenced: 5, missing: 1))
        func areFiles(on copies: Int, _ counts: [Count]) -> Bool {
            let nodes = counts.enumerated().map { (NodeID(UInt32($0.offset + 1)), $0.element) }
            return BlobInventory.Reports(Dictionary(uniqueKeysWithValues: nodes)).areFiles(
                on: copies
            )
        }
        #expect(areFiles(on: 2, [whole, whole, part]))
        #expect(!areFiles(on: 2, [whole, part, part]))
        #expect(!areFiles(on: 1, []))
        // If there are no files, one report is enough.
        #expect(areFiles(on: 2, [Count(referenced: 0, missing: 0)]))
    }
}
