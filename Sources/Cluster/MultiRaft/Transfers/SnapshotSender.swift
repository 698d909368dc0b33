import Encryption
import KeyValue
import Partitions
import Primitives
import RaftSnapshots

/// The responder to other nodes' requests for parts of this node's Raft snapshots.
struct SnapshotSender<Store: KeyValueStore> {
    /// A snapshot that is being sent. Its view keeps the chunks readable after a newer snapshot has
    /// replaced it.
    private struct Served {
        let snapshot: RaftSnapshot
        let store: RaftSnapshotStore
        let openedAt: MonotonicTime
        var lastUsed: MonotonicTime
    }

    /// The time after which an unused view is released, because it delays the removal of deleted
    /// data from the disk.
    private static var idleMilliseconds: UInt64 { 2_000 }
    /// The time after which a view is released even if it is in use. A receiver whose responses are
    /// lost repeats its requests without limit. The transfer continues from a new view, unless the
    /// snapshot has been replaced.
    private static var ageMillisecondsMax: UInt64 { 600_000 }

    private unowned let node: Node<Store>
    private var served: [Digest: Served] = [:]

    init(_ node: Node<Store>) { self.node = node }

    var isIdle: Bool { served.isEmpty }

    mutating func respond(to request: SnapshotTransferMessage) {
        var response = request
        response.from = node.number
        response.content = .missing
        if let bytes = read(request) {
            response.content = .bytes(bytes)
            node.transfers.count { $0.bytesSent += UInt64(bytes.count) }
        }
        node.delegate.send([(to: request.from, message: .snapshotTransfer(response))])
    }

    mutating func releaseViews(now: MonotonicTime) {
        guard !isIdle else { return }
        served = served.filter {
            $0.value.lastUsed.adding(milliseconds: Self.idleMilliseconds) > now
                && $0.value.openedAt.adding(milliseconds: Self.ageMillisecondsMax) > now
        }
    }

    private mutating func read(_ request: SnapshotTransferMessage) -> [UInt8]? {
        var index: LogIndex?
        do throws(StoreError) {
            guard var found = try find(request) else { return nil }
            index = found.snapshot.index
            found.lastUsed = node.time.monotonic()
            served[request.digest] = found
            let part = Int(request.part)
            if part == SnapshotTransferMessage.descriptionPart {
                return found.snapshot.withVersion()
            }
            guard part <= found.snapshot.chunks.count else { return nil }
            return try found.store.chunk(part - 1, of: found.snapshot)
        } catch {
            if error.code == .corruption {
                node.reportCorruptSnapshot(of: request.partition, at: index, error)
            }
            return nil
        }
    }

    private func find(_ request: SnapshotTransferMessage) throws(StoreError) -> Served? {
        if let known = served[request.digest] { return known }
        let store = RaftSnapshotStore(node.logStore.view())
        guard let snapshot = try store.current(request.partition), snapshot.digest == request.digest
        else { return nil }
        let now = node.time.monotonic()
        return Served(snapshot: snapshot, store: store, openedAt: now, lastUsed: now)
    }
}
