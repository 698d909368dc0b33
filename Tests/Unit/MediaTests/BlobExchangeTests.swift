import Blobs
import Dispatch
import Encryption
import Foundation
import Media
import Primitives
import Synchronization
import Testing

/// Tests of replicating and fetching uploaded files between nodes.
@Suite("Blob exchange between nodes", .timeLimit(.minutes(2)))
struct BlobExchangeTests {
    /// A set of nodes and a simulated network that may drop their messages.
    private final class Cluster: Sendable {
        let path = NSTemporaryDirectory() + "/exchange-\(UUID().uuidString)"
        let directories: [NodeID: BlobDirectory]
        private let exchanges = Mutex<[NodeID: BlobExchange]>([:])
        private let down = Mutex<Set<NodeID>>([])
        private let sent = Atomic(0)
        private let network = DispatchQueue(label: "wires")

        /// Creates `count` nodes.
        ///
        /// - Parameter loses: Whether the network drops about one message in eight.
        init(_ count: UInt32, loses: Bool = false) throws {
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
            let (nodes, root) = ((1...count).map { NodeID($0) }, path)
            directories = try Dictionary(
                uniqueKeysWithValues: nodes.map { ($0, try BlobDirectory("\(root)/\($0.raw)")) }
            )
            for node in nodes {
                let exchange = BlobExchange(
                    of: node,
                    directories[node]!,
                    others: { [weak self] in nodes.filter { $0 != node && self?.isUp($0) == true }
                    },
                    timeoutMilliseconds: 4_000,
                    send: { [weak self] message, target in
                        guard let self, isUp(node), isUp(target) else { return }
                        let number = sent.add(1, ordering: .relaxed).newValue
                        // The losses are pseudo-random, but the same in every run.
                        let random = UInt64(number) &* 0x9e37_79b9_7f4a_7c15 >> 61
                        if loses, random == 0 { return }
                        network.async { [weak self] in
                            self?.exchanges.withLock { $0[target] }?.take(message, from: node)
                        }
                    }
                )
                exchanges.withLock { $0[node] = exchange }
            }
        }

        deinit { try? FileManager.default.removeItem(atPath: path) }

        func isUp(_ node: NodeID) -> Bool { !down.withLock { $0.contains(node) } }
        func kill(_ node: NodeID) { down.withLock { _ = $0.insert(node) } }
        subscript(_ node: UInt32) -> BlobExchange { exchanges.withLock { $0[NodeID(node)]! } }

        func stop() {
            for exchange in exchanges.withLock({ Array($0.values) }) { exchange.stop() }
        }

        func write(_ count: Int, at node: UInt32) throws -> Digest {
            var writer = try directories[NodeID(node)]!.begin(
                under: SecretKey([UInt8](repeating: 7, count: 32))
            )
            try writer.append((0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 9) })
            return try writer.finish()
        }

        func keep(_ blob: Digest, at node: UInt32, by count: Int) async -> Bool {
            await withCheckedContinuation { continuation in
                self[node].replicate(blob, until: { $0.count >= count }) {
                    continuation.resume(returning: ($0?.count ?? 0) >= count)
                }
            }
        }

        func fetch(_ blob: Digest, to node: UInt32, replacing: Bool = false) async -> Bool {
            await withCheckedContinuation { continuation in
                self[node].fetch(blob, isUrgent: true, replacing: replacing) {
                    continuation.resume(returning: $0 == .here)
                }
            }
        }

        /// Fetches the blob and returns the nodes that reported not having it, or `nil` if the
        /// result is not `missing`.
        func miss(_ blob: Digest, at node: UInt32) async -> Set<NodeID>? {
            await withCheckedContinuation { continuation in
                self[node].fetch(blob, isUrgent: false) { fetched in
                    guard case .missing(let nodes, _) = fetched else {
                        return continuation.resume(returning: nil)
                    }
                    continuation.resume(returning: nodes)
                }
            }
        }

        func has(_ blob: Digest, _ node: UInt32) -> Bool { directories[NodeID(node)]!.has(blob) }
    }

    private func with(
        _ count: UInt32,
        loses: Bool = false,
        _ body: (Cluster) async throws -> Void
    ) async throws {
        let cluster = try Cluster(count, loses: loses)
        defer { cluster.stop() }
        try await body(cluster)
    }

    @Test(
        "A new file is acknowledged once enough nodes have it, despite lost messages",
        arguments: [false, true]
    )
    func keep(loses: Bool) async throws {
        try await with(3, loses: loses) { cluster in
            let blob = try cluster.write(3_000_000, at: 1)
            #expect(await cluster.keep(blob, at: 1, by: 3))
            #expect(cluster.has(blob, 2) && cluster.has(blob, 3))
        }
    }

    @Test("A file is acknowledged with one of three nodes down, but not with two down")
    func majority() async throws {
        try await with(3) { cluster in
            cluster.kill(NodeID(3))
            let first = try cluster.write(100, at: 1)
            #expect(await cluster.keep(first, at: 1, by: 2))
            #expect(cluster.has(first, 2))
            cluster.kill(NodeID(2))
            let second = try cluster.write(200, at: 1)
            #expect(await !cluster.keep(second, at: 1, by: 2))
        }
    }

    @Test("A file is replicated again if the voters change before its upload is recorded")
    func newVoters() async throws {
        try await with(3) { cluster in
            let quorum = Atomic(1)
            let key = SecretKey([UInt8](repeating: 7, count: 32))
            let library = MediaLibrary(
                cluster.directories[NodeID(1)]!,
                cluster[1],
                Thumbnailer(in: try BlobDirectory(cluster.path + "/thumbnails"), under: key),
                isQuorum: { $1.count >= quorum.load(ordering: .relaxed) }
            )
            defer { library.stop() }
            let blob = try cluster.write(100, at: 1)
            let holders = try await library.replicate(blob, for: PartitionID(1))
            #expect(holders == [NodeID(1)] && !cluster.has(blob, 2))
            quorum.store(3, ordering: .relaxed)
            try await library.replicate(blob, for: PartitionID(1), heldBy: holders)
            #expect(cluster.has(blob, 2) && cluster.has(blob, 3))
        }
    }

    @Test("A missing or corrupt file is fetched from any node that has it")
    func fetch() async throws {
        try await with(3) { cluster in
            let blob = try cluster.write(700_000, at: 3)
            #expect(await cluster.fetch(blob, to: 1))
            #expect(cluster.has(blob, 1) && !cluster.has(blob, 2))
            let nowhere = Digest([UInt8](repeating: 1, count: 32))
            #expect(await !cluster.fetch(nowhere, to: 1))
            // The first copy that is offered is also corrupt.
            for node in 1...2 {
                let digits = blob.description
                let directory = "\(cluster.path)/\(node)/\(digits.prefix(2))"
                try FileManager.default.createDirectory(
                    atPath: directory,
                    withIntermediateDirectories: true
                )
                try Data([1, 2, 3]).write(
                    to: URL(fileURLWithPath: "\(directory)/\(digits.dropFirst(2))")
                )
            }
            #expect(await cluster.fetch(blob, to: 1, replacing: true))
            #expect(try cluster.directories[NodeID(1)]!.file(blob).count > 700_000)
        }
    }

    @Test("All files arrive when there are more fetches than concurrent transfer slots")
    func many() async throws {
        try await with(2) { cluster in
            let blobs = try (1...30).map { try cluster.write($0 * 10_000, at: 1) }
            await withTaskGroup { group in
                for blob in blobs {
                    group.addTask { #expect(await cluster.fetch(blob, to: 2)) }
                }
            }
            #expect(blobs.allSatisfy { cluster.has($0, 2) })
        }
    }

    @Test("An unreachable node is not reported as lacking a file")
    func nowhere() async throws {
        try await with(3) { cluster in
            let blob = Digest([UInt8](repeating: 1, count: 32))
            #expect(await cluster.miss(blob, at: 1) == [NodeID(2), NodeID(3)])
            cluster.kill(NodeID(3))
            #expect(await cluster.miss(blob, at: 1) == [NodeID(2)])
        }
    }

    @Test("A file that is removed during a fetch is not restored")
    func removed() async throws {
        try await with(2) { cluster in
            let blob = try cluster.write(700_000, at: 1)
            async let isHere = cluster.fetch(blob, to: 2)
            cluster[2].forget(blob)
            // The fetch may start before or after the removal. The file is not stored in either
            // case.
            _ = await isHere
            #expect(await !cluster.fetch(blob, to: 2))
            #expect(!cluster.has(blob, 2) && cluster.has(blob, 1))
            // A node that is unaware of the removal offers the file again.
            #expect(await !cluster.keep(blob, at: 1, by: 2))
            #expect(!cluster.has(blob, 2))
        }
    }

    @Test("A rejected upload leaves no file on any node")
    func givenUp() async throws {
        try await with(3) { cluster in
            let blob = try cluster.write(700_000, at: 1)
            #expect(await cluster.keep(blob, at: 1, by: 3))
            cluster[1].discard(blob)
            // The nodes process the removal asynchronously.
            for node in 1...3 as ClosedRange<UInt32> {
                while cluster.has(blob, node) { await Task.yield() }
            }
        }
    }
}
