import Media
import Partitions
import Primitives
import Synchronization
import Testing
import Platform

@Suite("Who has the uploaded files", .timeLimit(.minutes(5)))
struct FileCensusTests {
    private typealias Count = FilesHeld.Count

    /// Some nodes, and what carries their words.
    private final class Cluster: Sendable {
        private let censuses = Mutex<[NodeID: FileCensus]>([:])
        private let wires = WorkerPool(threads: 1)
        /// The first word to each node is lost.
        private let lost = Mutex<Set<NodeID>>([])

        /// - Parameter counts: nil for a node that cannot tell.
        init(_ counts: [UInt32: Count?]) {
            for (number, count) in counts {
                let node = NodeID(number)
                let census = FileCensus(of: node, count: { $0(count) }) { [weak self] in
                    self?.carry($0, from: node, to: $1)
                }
                censuses.withLock { $0[node] = census }
            }
        }

        deinit { wires.stop() }

        private func carry(_ message: FilesHeld, from node: NodeID, to other: NodeID) {
            guard !lost.withLock({ $0.insert(other).inserted }) else { return }
            wires.submit { [weak self] in
                self?.censuses.withLock { $0[other] }?.take(message, from: node)
            }
        }

        func ask(
            _ nodes: Set<UInt32>,
            milliseconds: UInt64 = 30_000,
            until isEnough: (FileCensus.Answers) -> Bool = { _ in false }
        ) -> [NodeID: Count] {
            censuses.withLock { $0[NodeID(1)]! }
                .ask(Set(nodes.map { NodeID($0) }), milliseconds: milliseconds, until: isEnough)
                .counts
        }
    }

    @Test("Each says what it lacks, also where a message was lost")
    func all() {
        let counts: [UInt32: Count?] = [
            1: Count(named: 9, missing: 0), 2: Count(named: 9, missing: 4),
            3: Count(named: 8, missing: 0),
        ]
        let said = Cluster(counts).ask([1, 2, 3])
        #expect(
            said == [
                NodeID(1): Count(named: 9, missing: 0), NodeID(2): Count(named: 9, missing: 4),
                NodeID(3): Count(named: 8, missing: 0),
            ]
        )
    }

    @Test("Who cannot tell is not waited for once the others are enough, nor for ever")
    func silent() {
        let cluster = Cluster([1: Count(named: 9, missing: 0), 2: nil])
        #expect(cluster.ask([1, 2]) { $0.areFiles(on: 1) }.count == 1)
        #expect(cluster.ask([2], milliseconds: 50).isEmpty)
    }

    @Test("Files are on as many nodes as have all of them")
    func copies() {
        let (whole, part) = (Count(named: 5, missing: 0), Count(named: 5, missing: 1))
        func areFiles(on copies: Int, _ counts: [Count]) -> Bool {
            let nodes = counts.enumerated().map { (NodeID(UInt32($0.offset + 1)), $0.element) }
            return FileCensus.Answers(Dictionary(uniqueKeysWithValues: nodes)).areFiles(on: copies)
        }
        #expect(areFiles(on: 2, [whole, whole, part]))
        #expect(!areFiles(on: 2, [whole, part, part]))
        #expect(!areFiles(on: 1, []))
        // Where there are none, nobody has to say so twice.
        #expect(areFiles(on: 2, [Count(named: 0, missing: 0)]))
    }
}
