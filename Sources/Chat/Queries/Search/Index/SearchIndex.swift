import Homeserver
package import KeyValue
import MatrixModel
import Primitives
import Projections
import Synchronization
import UnicodeText

/// The open store of a node's search index, which is a cache that can be discarded at any time.
///
/// A conventional full-text index would allow the reconstruction of text whose key was destroyed.
/// This index has one Bloom filter of keyed tokens for each block of a room's events, and only lets
/// a scan skip blocks. It is neither replicated nor backed up.
///
/// With the root key, an attacker learns the senders, the times and the approximate number of
/// tokens of each block, even after an erasure. The former version of a block that was rebuilt
/// after a redaction or an expiry stays in the files until the next daily compaction.
///
/// - SeeAlso: `Specs/Formats/SearchIndex.md`.
package final class SearchIndex: Sendable {
    /// An error of the index's own store, as opposed to the state store. The index must be
    /// discarded.
    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    private let store: any KeyValueStore
    private let size = Atomic(0)
    private let firstFailure = Mutex<Failure?>(nil)

    /// Opens the index in a store that is empty or was written by an earlier index.
    package init(_ store: any KeyValueStore) throws {
        self.store = store
        var total = 0
        try snapshot().scan(prefix: [SearchIndexKeys.progressTable]) { key, value in
            total += try checked { try SearchProgress(value) }.bytes + key.count + value.count
        }
        size.store(total, ordering: .relaxed)
    }

    /// The size of all keys and values.
    package var bytes: Int { size.load(ordering: .relaxed) }

    /// The first error that a reader or the writer encountered.
    package var failure: Failure? { firstFailure.withLock { $0 } }

    func snapshot() -> SearchIndexRows { SearchIndexRows(index: self, store: store.view()) }

    func write(_ batch: WriteBatch, addedBytes: Int) throws {
        try checked { try store.write(batch, sync: false) }
        size.add(addedBytes, ordering: .relaxed)
    }

    /// Runs an operation on the index's store or on bytes from it, and records any error.
    func checked<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch {
            let failure = Failure(description: "\(error)")
            firstFailure.withLock { $0 = $0 ?? failure }
            throw failure
        }
    }
}

/// The keys of one room's rows in the search index.
struct SearchIndexKeys {
    static let progressTable: UInt8 = 1
    private static let roomTable: UInt8 = 2

    let progress: [UInt8]
    /// The prefix of the room's blocks and edits.
    let room: [UInt8]

    init(_ roomID: RoomID, in partition: PartitionID) {
        progress = Self.progress(in: partition) + roomID.utf8
        var writer = ByteWriter()
        writer.u8(Self.roomTable)
        writer.u16(partition.raw)
        writer.string(roomID)
        room = writer.bytes
    }

    /// Returns the prefix of a partition's progress rows. The room ID follows it.
    static func progress(in partition: PartitionID) -> [UInt8] {
        [progressTable, UInt8(partition.raw >> 8), UInt8(truncatingIfNeeded: partition.raw)]
    }

    func block(_ start: StreamPosition) -> [UInt8] { key(1, start) }
    /// The value is the position of the message that the edit replaces.
    func edit(_ position: StreamPosition) -> [UInt8] { key(2, position) }

    private func key(_ kind: UInt8, _ position: StreamPosition) -> [UInt8] {
        room + [kind] + withUnsafeBytes(of: position.raw.bigEndian) { Array($0) }
    }
}

/// A consistent snapshot of the search index. Its own errors are thrown as `SearchIndex.Failure`.
struct SearchIndexRows {
    let index: SearchIndex
    let store: any KeyValueReader

    func get(_ key: [UInt8]) throws -> [UInt8]? {
        try index.checked { try store.get(key, in: .default) }
    }

    func progress(_ keys: SearchIndexKeys) throws -> SearchProgress? {
        guard let value = try get(keys.progress) else { return nil }
        return try index.checked { try value.withUnsafeBytes { try SearchProgress($0) } }
    }

    /// Returns the position of the message that an indexed edit replaces, or nil if no indexed edit
    /// is at `position`.
    func editTarget(of position: StreamPosition, _ keys: SearchIndexKeys) throws -> StreamPosition?
    {
        guard let value = try get(keys.edit(position)) else { return nil }
        var reader = ByteReader(value)
        return StreamPosition(try index.checked { try reader.u64() })
    }

    /// Visits the blocks that start before `end`, newest first, until `body` returns false.
    func blocks(
        _ keys: SearchIndexKeys,
        before end: StreamPosition,
        _ body: (SearchBlock) throws -> Bool
    ) throws {
        try scan(from: keys.block(.zero), to: keys.block(end), reverse: true) { key, value in
            let start = key.loadUnaligned(fromByteOffset: key.count - 8, as: UInt64.self).bigEndian
            return try body(index.checked { try SearchBlock(start: StreamPosition(start), value) })
        }
    }

    func scan(
        prefix: [UInt8],
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws -> Void
    ) throws {
        try scan(from: prefix, to: keyAfter(prefix: prefix)) {
            try body($0, $1)
            return true
        }
    }

    func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        reverse: Bool = false,
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws -> Bool
    ) throws {
        var thrown: (any Error)?
        try index.checked {
            try store.scan(from: lower, to: upper, in: .default, reverse: reverse) { key, value in
                do { return try body(key, value) } catch {
                    thrown = error
                    return false
                }
            }
        }
        if let thrown { throw thrown }
    }
}

/// The record of how far a room has been indexed, and from which rows. It is written in the same
/// batch as the blocks that it describes.
struct SearchProgress: Equatable {
    /// The circumstances under which blocks were built. Blocks from any others are not used.
    struct Origin: Equatable {
        var tokenizer: UInt64
        var timeline: UInt64
        var generation: UInt8
    }

    var origin: Origin
    /// The position after the last indexed event. Blocks reflect the edits and redactions before it.
    var end = StreamPosition.zero
    /// The ID of the last indexed event. It is a hash that covers the room's whole history.
    var lastEventID = EventID(trusted: "")
    /// The start and the weight of the last block, which grows until it is full.
    var openStart = StreamPosition.zero
    var openWeight = 0
    /// The position before which the blocks contain no expired messages.
    var expiredEnd: StreamPosition
    /// The log index up to which the blocks reflect early expiries. Only version 2 stores it.
    var lastEarlyExpiry: LogIndex
    /// The size of the room's blocks and edit rows.
    var bytes = 0
    /// The ranges whose blocks were deleted and have not been rebuilt yet.
    var gaps: [Range<StreamPosition>] = []

    init(origin: Origin, head: RoomHeadRow) {
        self.origin = origin
        (expiredEnd, lastEarlyExpiry) = (head.expiredEnd, head.lastEarlyExpiry)
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 128)
        writer.u8(lastEarlyExpiry == .zero ? 1 : 2)
        writer.varint(origin.tokenizer)
        writer.varint(origin.timeline)
        writer.u8(origin.generation)
        writer.varint(end.raw)
        writer.string(lastEventID)
        writer.varint(openStart.raw)
        writer.varint(openWeight)
        writer.varint(expiredEnd.raw)
        if lastEarlyExpiry > .zero { writer.varint(lastEarlyExpiry.raw) }
        writer.varint(bytes)
        for gap in gaps {
            writer.varint(gap.lowerBound.raw)
            writer.varint(gap.upperBound.raw)
        }
        return writer.bytes
    }

    init(_ value: UnsafeRawBufferPointer) throws(DecodeError) {
        var reader = ByteReader(Array(value))
        let version = try reader.u8()
        guard version == 1 || version == 2 else { throw .unknownVersion(UInt64(version)) }
        origin = Origin(
            tokenizer: try reader.varint(),
            timeline: try reader.varint(),
            generation: try reader.u8()
        )
        end = StreamPosition(try reader.varint())
        lastEventID = try reader.string()
        openStart = StreamPosition(try reader.varint())
        openWeight = try reader.count(limit: SearchBlock.capacity)
        expiredEnd = StreamPosition(try reader.varint())
        lastEarlyExpiry = version == 1 ? .zero : LogIndex(try reader.varint())
        bytes = try reader.count(limit: 1 << 48)
        while !reader.isAtEnd {
            let (lower, upper) = (try reader.varint(), try reader.varint())
            guard lower < upper else { throw .invalid("a gap in the search index is empty") }
            gaps.append(StreamPosition(lower)..<StreamPosition(upper))
        }
    }
}

extension ReadView {
    /// Returns the origin of the blocks that are built from these rows.
    func searchOrigin(of rows: RoomRows) -> SearchProgress.Origin {
        SearchProgress.Origin(
            tokenizer: MessageText.tokenizerVersion,
            timeline: settings.timelineNumber,
            generation: rows.reader.keys.space.generation.raw
        )
    }

    /// Returns whether the indexed events are the beginning of the room's timeline in this view.
    func continues(_ progress: SearchProgress, in rows: RoomRows, head: RoomHeadRow) throws -> Bool
    {
        guard progress.origin == searchOrigin(of: rows) else { return false }
        let last =
            head.lastEventID == progress.lastEventID
            ? head.lastPosition : try rows.position(of: progress.lastEventID)
        if let last { return last.next == progress.end }
        // The event can have expired early, which leaves the blocks of earlier events valid.
        return head.lastEarlyExpiry > progress.end.index
    }
}

extension RoomRows {
    /// Returns the position of an event, or nil if the room does not contain the event.
    func position(of eventID: EventID) throws -> StreamPosition? {
        try reader.location(of: eventID).flatMap { $0.room == room.number ? $0.position : nil }
    }

    /// Returns the position of the message that an event edits, or nil for any other event.
    func editedPosition(by header: EventHeaderView) throws -> StreamPosition? {
        guard !header.isState, SearchFields.isSearchable(header),
            let relation = header.relationStatus?.relation, relation.kind == Relation.replacement
        else { return nil }
        return try position(of: relation.eventID)
    }
}
