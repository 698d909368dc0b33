package import Primitives
package import Projections

extension MediaStoreRow {
    /// The direction in which files move.
    package enum Phase: UInt8, Sendable {
        /// Files move to the store, and nodes evict their copies.
        case active = 1
        /// Every node downloads all files.
        case removing
        /// Every node has all files, and the objects are being deleted.
        case deleting
    }

    /// The positions up to which the store reflects the blob changes of one partition.
    package struct Cursor: Hashable, Sendable {
        /// The partition's outbox floor. It changes whenever log indexes are reused.
        package var history: UInt64
        package var offloaded: LogIndex
        package var purged: LogIndex

        package init(history: UInt64, offloaded: LogIndex = .zero, purged: LogIndex = .zero) {
            self.history = history
            self.offloaded = offloaded
            self.purged = purged
        }
    }

    /// Returns a partition's cursor, which is at the beginning if it belongs to another history.
    ///
    /// - Parameter restarts: The partition's restarts. A cursor stays valid up to the cut of each.
    package func cursor(
        of partition: PartitionID,
        history: UInt64,
        restarts: [PartitionRestart] = []
    ) -> Cursor {
        guard phase != .deleting, var cursor = cursors[partition] else {
            return Cursor(history: history)
        }
        for restart in restarts where restart.previousOutboxFloor == cursor.history {
            cursor = Cursor(
                history: numbersFloor(at: restart.index),
                offloaded: min(cursor.offloaded, restart.cut),
                purged: min(cursor.purged, restart.cut)
            )
        }
        return cursor.history == history ? cursor : Cursor(history: history)
    }

    /// Returns a partition's cursor in the history of the replica that `rows` reads.
    package func cursor(of partition: PartitionID, in rows: StateReader) throws -> Cursor {
        let history = try rows.counter(rows.keys.outboxFloor)
        let restarts = cursors[partition]?.history == history ? [] : try rows.restarts()
        return cursor(of: partition, history: history, restarts: restarts)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(id)
        writer.varint(timeline)
        writer.varint(revision)
        writer.string(target)
        writer.blob(access)
        writer.varint(cacheBytes)
        writer.u8(phase.rawValue)
        writer.varint(cursors.count)
        for (partition, cursor) in cursors.sorted(by: { $0.key < $1.key }) {
            writer.u16(partition.raw)
            writer.varint(cursor.history)
            writer.varint(cursor.offloaded.raw)
            writer.varint(cursor.purged.raw)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.varint()
        timeline = try reader.varint()
        revision = try reader.varint()
        target = try reader.string()
        access = Array(try reader.blob())
        cacheBytes = try reader.varint()
        let number = try reader.u8()
        guard let phase = Phase(rawValue: number) else { throw .unknownKind(UInt64(number)) }
        self.phase = phase
        var previous: PartitionID?
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            let partition = PartitionID(try reader.u16())
            if let previous, partition <= previous { throw .invalid("the cursors are not sorted") }
            previous = partition
            cursors[partition] = Cursor(
                history: try reader.varint(),
                offloaded: LogIndex(try reader.varint()),
                purged: LogIndex(try reader.varint())
            )
        }
    }
}

extension StateKeys {
    var mediaStore: RowKey<MediaStoreRow> { RowKey(key(.mediaStore)) }
}

extension StateReader {
    /// Returns the row of the media store, which may belong to an earlier timeline.
    package func mediaStore() throws -> MediaStoreRow? { try self[keys.mediaStore] }
}
