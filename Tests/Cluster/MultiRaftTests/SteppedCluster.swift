import Encryption
import Homeserver
import KeyValue
import Keyspace
import MessageLog
import Partitions
import Primitives
import Synchronization

import MultiRaft

/// Some nodes that were founded together, stepped in one thread on a time of their own. Messages arrive
/// in the order they were sent, unless a test takes them out before.
final class SteppedCluster {
    typealias Stepped = SteppedNode<MemoryKeyValueStore>
    typealias Letter = (from: NodeID, to: NodeID, message: PeerMessage)

    /// What was waited for never came.
    struct Stuck: Error {}

    /// What else lives on each node, and is stepped with it.
    struct Company {
        /// The node's own copy of the cluster's ring, as its files have it.
        let ring: (NodeID) -> ClusterRing
        let started: (Node<MemoryKeyValueStore>, NodeID) -> Void
        /// Returns whether there was something to do.
        let step: (NodeID) throws -> Bool
    }

    private final class Clock: Sendable {
        let nanoseconds = Atomic<UInt64>(1_000_000_000)

        var now: MonotonicTime { MonotonicTime(nanoseconds: nanoseconds.load(ordering: .relaxed)) }
    }
    private final class Post: Sendable {
        let letters = Mutex<[Letter]>([])
    }

    private final class Answer: Sendable {
        private let kept = Mutex<CommandOutcome?>(nil)
        var outcome: CommandOutcome? { kept.withLock { $0 } }
        func keep(_ outcome: CommandOutcome) { kept.withLock { $0 = outcome } }
    }

    let map: PartitionMap
    private(set) var memories: [NodeID: MemoryNode] = [:]
    private(set) var nodes: [NodeID: Stepped] = [:]
    private let clock = Clock()
    private let post = Post()
    private let ring: ClusterRing
    private let company: Company?
    /// False drops a message on its way.
    var delivers: (Letter) -> Bool = { _ in true }

    init(
        nodes count: Int,
        partitions: Int = 2,
        founder: MemoryNode = MemoryNode(),
        with company: Company? = nil
    ) throws {
        map = PartitionMap(count: partitions)
        self.company = company
        ring = founder.ring
        let ids = (1...UInt32(count)).map { NodeID($0) }
        for id in ids {
            let memory = id == ids[0] ? founder : MemoryNode()
            try found(memory, as: id, among: ids)
            memories[id] = memory
            try start(id)
        }
    }

    private func found(_ memory: MemoryNode, as node: NodeID, among all: [NodeID]) throws {
        var founding = Founding(
            ClusterID(bytes: ring.clusterID),
            clock: HybridTimestamp(milliseconds: 1_700_000_000_000)
        )
        for partition in map.groups {
            var log = try MessageLog.recover(partition, from: memory.log, mark: nil).log
            try founding.begin(
                &log,
                as: ReplicaID(of: node),
                voters: all.map { ReplicaID(of: $0) }
            )
        }
        try memory.log.write(founding.rows, sync: true)
        memory.mark.keep(founding.marks)
    }

    /// Starts a node from what its disks hold.
    func start(_ id: NodeID) throws {
        let memory = memories[id]!
        let clock = self.clock
        let post = self.post
        let node = Node(
            settings: NodeSettings(serverName: "test.example", partitions: map.count),
            log: memory.log,
            state: memory.state,
            ring: company?.ring(id) ?? ring,
            entropy: { randomBytes($0) },
            time: NodeTime(
                monotonic: { clock.now },
                wall: {
                    WallTime(milliseconds: 1_700_000_000_000 + clock.now.milliseconds)
                }
            ),
            writeMark: { _ in },
            send: { messages in
                post.letters.withLock { $0 += messages.map { (id, $0.to, $0.message) } }
            },
            publish: { _ in },
            failed: { _ in }
        )
        company?.started(node, id)
        nodes[id] = try SteppedNode(node, mark: memory.mark.found)
    }

    /// The power fails on one node.
    func crash(_ id: NodeID) {
        nodes[id] = nil
        memories[id]!.crash()
    }

    // MARK: Steps

    /// Whatever every node can do now, and what that makes others do, until they wait for time.
    private func settle() throws {
        var isBusy = true
        while isBusy {
            isBusy = false
            for id in nodes.keys.sorted() {
                let node = nodes[id]!
                if node.due <= clock.now {
                    try node.pass()
                    isBusy = true
                }
                while let write = node.nextWrite() {
                    try memories[id]!.log.write(write.rows, sync: write.mustSync)
                    var marks = node.wrote(write)
                    while !marks.isEmpty {
                        memories[id]!.mark.keep(marks)
                        marks = node.marked()
                    }
                    isBusy = true
                }
                if let company, try company.step(id) { isBusy = true }
            }
            let letters = post.letters.withLock { letters in
                defer { letters = [] }
                return letters
            }
            for letter in letters where delivers(letter) {
                nodes[letter.to]?.node.receive(letter.message)
                isBusy = true
            }
        }
    }

    /// Time passes until something holds; a simulated minute at most.
    func run(until isDone: () throws -> Bool) throws {
        for _ in 0..<6_000 {
            try settle()
            if try isDone() { return }
            clock.nanoseconds.wrappingAdd(10_000_000, ordering: .relaxed)
        }
        throw Stuck()
    }

    /// A command's outcome, asked of one node after the other while there is none to be had.
    func perform(_ command: Command, in partition: PartitionID) throws -> CommandOutcome {
        var outcome: CommandOutcome?
        try run {
            for id in nodes.keys.sorted() where outcome == nil {
                let answer = Answer()
                nodes[id]!.node.submit(command, to: partition) { answer.keep($0) }
                try run { answer.outcome != nil }
                switch answer.outcome {
                case .answered(let text, let index): outcome = .answered(text, index)
                case .rejected(let error): outcome = .rejected(error)
                case .unavailable, .outcomeUnknown, nil: break
                }
            }
            return outcome != nil
        }
        return outcome!
    }
}
