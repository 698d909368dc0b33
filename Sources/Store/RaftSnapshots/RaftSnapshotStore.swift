import Encryption
package import KeyValue
import MessageLog
package import Primitives
package import Projections

/// The Raft snapshots in a node's `log` database, or in a view of that database.
///
/// A partition has at most one *current* snapshot, which is complete and on which the replicas have
/// agreed. Chunks with another index belong to a snapshot that is being written or received. The
/// log always reaches back at least to the current snapshot.
package struct RaftSnapshotStore: Sendable {
    private enum Tag: UInt8 {
        case current = 1
        case chunk = 2
        case truncation = 3
    }

    private let store: any KeyValueReader

    package init(_ store: any KeyValueReader) { self.store = store }

    /// Returns the current snapshot of a partition, or nil if it has none.
    ///
    /// - Throws: `StoreError.Code.corruption` if the description is corrupt.
    package func current(_ partition: PartitionID) throws(StoreError) -> RaftSnapshot? {
        guard let body = try description(of: partition) else { return nil }
        guard let snapshot = try? RaftSnapshot(versioned: body) else {
            throw Self.corruption(of: partition)
        }
        return snapshot
    }

    /// Returns the encoded description of the current snapshot, after verifying its checksum.
    private func description(of partition: PartitionID) throws(StoreError) -> ArraySlice<UInt8>? {
        let key = Self.key(.current, partition)
        guard let row = try store.get(key, in: LogFamilies.snapshots) else { return nil }
        let body = row.dropFirst(Digest.count)
        guard row.starts(with: Digest(of: body).bytes) else { throw Self.corruption(of: partition) }
        return body
    }

    private static func corruption(of partition: PartitionID) -> StoreError {
        StoreError(.corruption, "the Raft snapshot of partition \(partition) is corrupt")
    }

    /// Throws `UnsupportedFormat` if the description of a partition's current snapshot is intact,
    /// but has a version or a layout that a node with the layout `own` cannot read.
    package func checkFormat(of partition: PartitionID, against own: RowLayout) throws {
        guard let body = try description(of: partition) else { return }
        do throws(DecodeError) { _ = try RaftSnapshot(versioned: body) } catch {
            let subject = "The Raft snapshot of partition \(partition)"
            if let unsupported = UnsupportedFormat(error, in: subject) { throw unsupported }
        }
        try current(partition)?.checkLayout(against: own)
    }

    /// Returns a chunk after verifying it against its digest.
    ///
    /// - Throws: `StoreError.Code.corruption` if the chunk is missing or corrupt.
    package func chunk(_ number: Int, of snapshot: RaftSnapshot) throws(StoreError) -> [UInt8] {
        let key = Self.key(.chunk, snapshot.partition, snapshot.index, number)
        guard let bytes = try store.get(key, in: LogFamilies.snapshots),
            snapshot.isChunk(number, bytes)
        else {
            throw StoreError(
                .corruption,
                "chunk \(number) of the Raft snapshot of partition \(snapshot.partition) is "
                    + "missing or corrupt"
            )
        }
        return bytes
    }

    /// Replaces the rows in `space` with the rows of a snapshot. The call blocks until all rows are
    /// written, but does not flush them.
    ///
    /// - Parameter progress: Called after each chunk with its size in bytes. Throwing cancels.
    package func load(
        _ snapshot: RaftSnapshot,
        into space: RowSpace,
        of state: some KeyValueStore,
        as layout: RowLayout,
        progress: (Int) throws -> Void = { _ in }
    ) throws {
        var loader = try RaftSnapshotLoader(snapshot, into: space, as: layout)
        // A range deletion slows down later reads, so it is only issued if rows exist.
        if try !state.rows(from: space.prefix, to: space.end, in: .state, limit: 1).isEmpty {
            var batch = WriteBatch()
            batch.deleteRange(from: space.prefix, to: space.end, in: .state)
            try state.write(batch, sync: false)
        }
        for number in snapshot.chunks.indices {
            let bytes = try chunk(number, of: snapshot)
            try state.write(try loader.rows(of: bytes), sync: false)
            try progress(bytes.count)
        }
        try state.write(try loader.finish(), sync: false)
    }

    /// Adds a chunk of the snapshot at `index` to a batch for the `log` database.
    package static func put(
        chunk number: Int,
        _ bytes: [UInt8],
        of partition: PartitionID,
        at index: LogIndex,
        into batch: inout WriteBatch
    ) {
        batch.put(key(.chunk, partition, index, number), bytes, in: LogFamilies.snapshots)
    }

    /// Makes a snapshot the current one and deletes all earlier snapshots of its partition. Its
    /// chunks must be in the same batch or in an earlier one.
    package static func makeCurrent(_ snapshot: RaftSnapshot, into batch: inout WriteBatch) {
        let body = snapshot.withVersion()
        let partition = snapshot.partition
        batch.put(
            key(.current, partition),
            Digest(of: body).bytes + body,
            in: LogFamilies.snapshots
        )
        batch.deleteRange(
            from: key(.chunk, partition),
            to: key(.chunk, partition, snapshot.index),
            in: LogFamilies.snapshots
        )
    }

    /// Deletes the chunks of the snapshot at `index`, which must not be the current one.
    package static func discard(
        _ partition: PartitionID,
        at index: LogIndex,
        into batch: inout WriteBatch
    ) {
        batch.deleteRange(
            from: key(.chunk, partition, index),
            to: key(.chunk, partition, index.next),
            in: LogFamilies.snapshots
        )
    }

    /// Deletes the chunks that a crash has left behind. No snapshot may be in progress.
    package func discardIncomplete(
        of partition: PartitionID,
        into batch: inout WriteBatch
    ) throws(StoreError) {
        let kept = try current(partition)?.index ?? .zero
        let ranges = [
            (Self.key(.chunk, partition), Self.key(.chunk, partition, kept)),
            (Self.key(.chunk, partition, kept.next), Self.key(.chunk, partition, LogIndex(.max))),
        ]
        for (lower, upper) in ranges
        where try !store.rows(from: lower, to: upper, in: LogFamilies.snapshots, limit: 1).isEmpty {
            batch.deleteRange(from: lower, to: upper, in: LogFamilies.snapshots)
        }
    }

    /// Returns the progress of a partition's truncation. If the row is missing or unreadable, the
    /// result is the initial value, which only repeats a wait and a compaction.
    package func truncation(of partition: PartitionID) -> TruncationProgress {
        let row = try? store.get(Self.key(.truncation, partition), in: LogFamilies.snapshots)
        return row.flatMap { try? TruncationProgress(versioned: $0[...]) } ?? TruncationProgress()
    }

    /// Adds the progress of a partition's truncation to a batch for the `log` database.
    package static func put(
        _ progress: TruncationProgress,
        of partition: PartitionID,
        into batch: inout WriteBatch
    ) {
        batch.put(key(.truncation, partition), progress.withVersion(), in: LogFamilies.snapshots)
    }

    /// Deletes all snapshots of a partition.
    package static func removeAll(of partition: PartitionID, into batch: inout WriteBatch) {
        let (lower, upper) = LogFamilies.keys(of: partition)
        batch.deleteRange(from: lower, to: upper, in: LogFamilies.snapshots)
    }

    /// Returns a key. It begins with the partition, as all keys of the `log` database do.
    private static func key(
        _ tag: Tag,
        _ partition: PartitionID,
        _ index: LogIndex? = nil,
        _ number: Int? = nil
    ) -> [UInt8] {
        var key = ByteWriter(reserving: 15)
        key.u16(partition.raw)
        key.u8(tag.rawValue)
        if let index { key.u64(index.raw) }
        if let number { key.u32(UInt32(number)) }
        return key.bytes
    }
}
