import Homeserver
import KeyValue
import MessageLog
import Partitions
import Platform
import Primitives
import Projections
import Synchronization

/// The parallel replay at startup. The Raft scheduler applies entries on a single thread, which is
/// too slow after a restore or the loss of the state store.
extension Node {
    /// The number of entries from which a partition is replayed before the scheduler starts.
    private static var replayEntriesMin: UInt64 { 1_000 }

    /// Applies the committed entries of the data partitions that are far behind their logs.
    ///
    /// No change is published, because nothing has read these rows yet. A partition stops before an
    /// entry that cannot be read or applied, and the scheduler then handles the fault.
    func replayInParallel(_ logs: [PartitionID: MessageLog]) throws {
        try inParallel(map.all) { [self] partition in
            if let log = logs[partition] { try replay(log) }
        }
    }

    private func replay(_ log: MessageLog) throws {
        let space = shared.spaces[log.partition]
        let applied = try StateReader(space, stateStore).applied
        var next = (applied?.index ?? .zero).next
        let end = min(log.committed, log.lastIndex).next
        guard next >= log.firstIndex, next.raw + Self.replayEntriesMin <= end.raw else { return }
        var projector = Projector(
            space: space,
            store: stateStore,
            applied: applied,
            layout: settings.layout
        )
        while next < end {
            let entries: [LogEntry]
            do {
                entries = try log.entries(next..<end, maxBytes: NodeBounds.applyingBytes)
                for entry in entries {
                    try projector.apply(ApplyInput(entry, of: log.partition, for: settings.release))
                }
            } catch { return }
            let batch = projector.takeBatch().0
            try stateStore.write(batch, sync: false)
            projector.written()
            shared.recordApplied(entries.count, bytes: batch.byteSize)
            next = next.advanced(by: entries.count)
        }
    }

    /// Calls `body` for each partition, on one thread per processor, and waits for all calls. After
    /// the first error, no further call is started.
    func inParallel(
        _ partitions: [PartitionID],
        _ body: @escaping @Sendable (PartitionID) throws -> Void
    ) throws {
        let work = PartitionQueue(partitions)
        let threads = (0..<min(ProcessResources.cores, partitions.count)).map { _ in
            DedicatedThread(name: "replay") {
                while let partition = work.state.withLock({ $0.remaining.popFirst() }) {
                    do { try body(partition) } catch { work.state.withLock { $0 = ([], error) } }
                }
            }
        }
        for thread in threads { thread.start() }
        for thread in threads { thread.join() }
        if let error = work.state.withLock({ $0.failure }) { throw error }
    }
}

/// The partitions that no thread has taken yet.
private final class PartitionQueue: Sendable {
    let state: Mutex<(remaining: ArraySlice<PartitionID>, failure: (any Error)?)>

    init(_ partitions: [PartitionID]) { state = Mutex((partitions[...], nil)) }
}
