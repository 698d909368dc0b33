import KeyValue
import Partitions
import Platform
package import Primitives
import Synchronization

/// Cumulative counts of a node's Raft snapshot transfers, for metrics.
package struct TransferStatistics: Sendable {
    package var installed: UInt64 = 0
    package var bytesSent: UInt64 = 0
    package var bytesReceived: UInt64 = 0
}

/// An event in the transfer or the verification of a Raft snapshot, for the diagnostic log.
package enum TransferEvent: Sendable {
    case downloading(byteCount: UInt64)
    case installed(LogIndex)
    /// The downloaded snapshot is unusable. The node tries again later.
    case failed(reason: String)
    /// The node's own snapshot is corrupt. The node takes a new one.
    case corrupt(reason: String)
}

/// The loop that sends and receives Raft snapshots. Both `TransferThread` and the simulator run it.
struct TransferLoop<Store: KeyValueStore> {
    private let time: NodeTime
    private var sender: SnapshotSender<Store>
    private var receiver: SnapshotReceiver<Store>

    init(_ node: Node<Store>) {
        time = node.time
        sender = SnapshotSender(node)
        receiver = SnapshotReceiver(node)
    }

    /// The time at which to check for timeouts, or nil if there is no transfer.
    var due: MonotonicTime? {
        sender.isIdle && receiver.isIdle ? nil : time.monotonic().adding(milliseconds: 100)
    }

    /// Processes `items`, which were all that the inbox contained.
    ///
    /// - Throws: Only if a store has failed.
    mutating func pass(_ items: [TransferThread.Item]) throws {
        guard !items.isEmpty || due != nil else { return }
        let began = time.monotonic()
        for item in items {
            switch item {
            case .demand(let demand): try receiver.take(demand)
            case .message(let message) where message.content == .request:
                sender.respond(to: message)
            case .message(let message):
                try receiver.take(message)
                receiver.sendRequests()
            }
        }
        sender.releaseViews(now: began)
        try receiver.expire(now: began)
        receiver.sendRequests()
    }
}

/// The thread that runs a `TransferLoop`, with the counters and events that the loop produces.
final class TransferThread: Sendable {
    enum Item: Sendable {
        case demand(SnapshotDemand)
        case message(SnapshotTransferMessage)
    }

    private static let eventsMax = 1_024

    let inbox = Inbox<Item>()
    let failed: @Sendable (any Error) -> Void
    private let thread = DeferredThread(name: "transfer")
    private let counters = Mutex(TransferStatistics())
    private let events = Mutex<[(partition: PartitionID, event: TransferEvent)]>([])

    init(failed: @escaping @Sendable (any Error) -> Void) { self.failed = failed }

    func start<Store>(for node: Node<Store>) {
        thread.start { [self] in
            var loop = TransferLoop(node)
            var items: [Item] = []
            while inbox.take(into: &items, until: loop.due) {
                do { try loop.pass(items) } catch {
                    inbox.close()
                    return failed(error)
                }
                items.removeAll(keepingCapacity: true)
            }
        }
    }

    func stop() {
        inbox.close()
        thread.join()
    }

    var statistics: TransferStatistics { counters.withLock { $0 } }

    func count(_ change: (inout TransferStatistics) -> Void) { counters.withLock { change(&$0) } }

    func record(_ event: TransferEvent, in partition: PartitionID) {
        events.withLock { if $0.count < Self.eventsMax { $0.append((partition, event)) } }
    }

    func takeEvents() -> [(partition: PartitionID, event: TransferEvent)] {
        events.withLock { events in
            defer { events = [] }
            return events
        }
    }
}
