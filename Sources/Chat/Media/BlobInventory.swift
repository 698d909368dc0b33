import Platform
package import Primitives
import Synchronization

/// A protocol that queries nodes for the number of uploaded files that they store.
///
/// A new node receives the files after the log. Removing another node before that could destroy the
/// only copies.
package final class BlobInventory: Sendable {
    package typealias Count = FilesHeld.Count

    /// The counts of the nodes that responded in time.
    package struct Reports: Sendable {
        package var counts: [NodeID: Count]
        package init(_ counts: [NodeID: Count]) { self.counts = counts }

        /// The largest number of referenced files that any node reported.
        package var named: UInt64 { counts.values.map(\.referenced).max() ?? 0 }

        /// Returns whether at least `copies` of these nodes store every file, or there are no
        /// files.
        package func areFiles(on copies: Int) -> Bool {
            counts.values.contains { $0.referenced == 0 }
                || counts.values.count { $0.missing == 0 } >= copies
        }
    }

    private struct PendingQuery {
        let semaphore: Semaphore
        var counts: [NodeID: Count] = [:]
    }

    /// The interval at which a query is repeated, because messages may be lost.
    private static let retryNanoseconds: UInt64 = 1_000_000_000

    private let own: NodeID
    private let count: @Sendable (@escaping @Sendable (Count?) -> Void) -> Void
    private let send: @Sendable (FilesHeld, _ to: NodeID) -> Void
    private let queries = Mutex<[UInt64: PendingQuery]>([:])

    /// Creates the inventory for one node.
    ///
    /// - Parameter count: Counts this node's files and calls back with the result, or with nil if
    ///   it is unknown.
    /// - Parameter send: Sends a message to another node.
    package init(
        of own: NodeID,
        count: @escaping @Sendable (@escaping @Sendable (Count?) -> Void) -> Void,
        send: @escaping @Sendable (FilesHeld, _ to: NodeID) -> Void
    ) {
        self.own = own
        self.count = count
        self.send = send
    }

    /// Queries the nodes. Blocks until `isEnough` returns true, all nodes have responded, or the
    /// timeout expires.
    package func query(
        _ nodes: Set<NodeID>,
        milliseconds: UInt64,
        until isEnough: (Reports) -> Bool = { _ in false }
    ) -> Reports {
        let (number, semaphore) = (UInt64.random(in: .min ... .max), Semaphore())
        queries.withLock { $0[number] = PendingQuery(semaphore: semaphore) }
        defer { queries.withLock { $0[number] = nil } }
        let end = MonotonicTime.now.adding(milliseconds: milliseconds)
        var next = MonotonicTime.zero
        while true {
            let reports = Reports(queries.withLock { $0[number]?.counts ?? [:] })
            let (left, now) = (nodes.subtracting(reports.counts.keys), MonotonicTime.now)
            guard !left.isEmpty, now < end, !isEnough(reports) else { return reports }
            if now >= next {
                next = now.adding(nanoseconds: Self.retryNanoseconds)
                for node in left {
                    if node == own {
                        respond(number, to: own)
                    } else {
                        send(FilesHeld(number), node)
                    }
                }
            }
            _ = semaphore.wait(until: min(next, end))
        }
    }

    /// Handles a query or response from another node.
    package func take(_ message: FilesHeld, from node: NodeID) {
        guard let count = message.count else { return respond(message.number, to: node) }
        note(count, of: node, message.number)
    }

    private func respond(_ number: UInt64, to node: NodeID) {
        count { [self] count in
            guard let count else { return }
            if node == own {
                note(count, of: own, number)
            } else {
                send(FilesHeld(number, count), node)
            }
        }
    }

    private func note(_ count: Count, of node: NodeID, _ number: UInt64) {
        let semaphore = queries.withLock { queries in
            queries[number]?.counts[node] = count
            return queries[number]?.semaphore
        }
        semaphore?.signal()
    }
}
