import Dispatch
package import MessageLog
import Partitions
package import Primitives
import Synchronization

/// What other nodes still have of a cluster that lost its majority, asked one stretch after the other.
package final class Survivors: Sendable {
    struct Silence: Error, CustomStringConvertible {
        let node: NodeID
        var description: String {
            "Node \(node) is running but did not report its log entries. Try again, or "
                + "stop that node to recover without it."
        }
    }

    private struct Question {
        let node: NodeID
        let partition: PartitionID
        let first: LogIndex
        var answer: RecordCopies?
    }

    private static let patienceSeconds = 10

    private let question = Mutex<Question?>(nil)
    private let answered = DispatchSemaphore(value: 0)

    /// Whether that was asked here: a replica with damaged records asks, too.
    func take(_ copies: RecordCopies, from node: NodeID) -> Bool {
        let isAnswer = question.withLock { question in
            guard let asked = question, asked.answer == nil, asked.node == node,
                asked.partition == copies.partition, copies.first ?? asked.first == asked.first
            else { return false }
            question?.answer = copies
            return true
        }
        if isAnswer { answered.signal() }
        return isAnswer
    }

    /// All that a node has of a partition behind a record, committed or not.
    ///
    /// - Parameters:
    ///   - last: Committed, and so the same everywhere.
    ///   - bytesMax: Where there is more, nil is returned: it is better to go on from there.
    package func records(
        of partition: PartitionID,
        behind last: (index: LogIndex, clock: HybridTimestamp),
        at node: NodeID,
        asking own: NodeID,
        by links: ClusterLinks,
        bytesMax: Int
    ) throws -> [LogEntry]? {
        var (found, last, bytes) = ([LogEntry](), last, 0)
        while true {
            question.withLock {
                $0 = Question(node: node, partition: partition, first: last.index.next)
            }
            defer { question.withLock { $0 = nil } }
            let wanted = RecordsWanted(
                partition,
                from: own,
                first: last.index.next,
                last: RecordsWanted.end
            )
            links.send([(node, .recordsWanted(wanted))])
            guard answered.wait(timeout: .now() + .seconds(Self.patienceSeconds)) == .success,
                let copies = question.withLock({ $0?.answer })
            else { throw Silence(node: node) }
            let more = try copies.records(after: last.clock)
            guard let end = more.last else { return found }
            found += more
            last = (end.index, end.clock)
            bytes += more.reduce(0) { $0 + $1.byteSize }
            guard bytes <= bytesMax else { return nil }
        }
    }
}
