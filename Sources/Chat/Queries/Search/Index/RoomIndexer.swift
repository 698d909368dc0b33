import Encryption
import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import UnicodeText

/// One bounded step towards making a room's part of the search index match the room's rows.
///
/// The step finds its work by comparing the room's `SearchProgress` with the rows, so it needs no
/// record of what happened. A stale block is first deleted, which leaves a gap that searches scan,
/// and a later step builds it again. The index is therefore correct after every step.
struct RoomIndexer {
    enum Outcome {
        case complete
        /// The remaining events do not fill a block, and the step was not to write a partial one.
        case partial
        case unfinished
    }

    /// The `SearchBlock.weight` of the edits that one block may contain.
    private static let editWeightMax = 2 * SearchBlock.capacity
    /// The number of rows above which a range deletion, which slows down reads, is used.
    private static let pointDeletionsMax = 256

    private let rows: RoomRows
    private let stored: SearchIndexRows
    private let keys: SearchIndexKeys
    private var progress: SearchProgress
    private var batch = WriteBatch()

    /// Performs the next step for a room, which need not exist.
    ///
    /// - Parameter writesPartial: Whether to index new events that do not fill a block.
    static func step(
        _ roomID: RoomID,
        in view: ReadView,
        _ index: SearchIndex,
        writesPartial: Bool
    ) throws -> Outcome {
        let keys = SearchIndexKeys(roomID, in: view.store.map.partition(of: roomID))
        let stored = index.snapshot()
        let old = try stored.progress(keys)
        func size(_ progress: SearchProgress?) -> Int {
            progress.map { $0.bytes + keys.progress.count + $0.encoded.count } ?? 0
        }
        func removeRoom() throws -> Outcome {
            guard old != nil else { return .complete }
            var batch = WriteBatch()
            batch.delete(keys.progress, in: .default)
            batch.deleteRange(from: keys.room, to: keyAfter(prefix: keys.room), in: .default)
            try index.write(batch, addedBytes: -size(old))
            return .unfinished
        }
        guard let rows = try view.rows(of: roomID), let head = try rows.reader.head(rows.room)
        else { return try removeRoom() }
        if case .destroyed = view.decryptor.key(rows.room.keyID) { return try removeRoom() }
        if let old {
            // Events that expired before they were indexed may have redacted a name or a topic.
            guard try view.continues(old, in: rows, head: head),
                head.expiredEnd <= max(old.end, old.expiredEnd)
            else { return try removeRoom() }
        }
        let progress = old ?? SearchProgress(origin: view.searchOrigin(of: rows), head: head)
        var indexer = RoomIndexer(rows: rows, stored: stored, keys: keys, progress: progress)
        if let gap = indexer.progress.gaps.popLast() {
            try indexer.buildBlock(in: gap)
        } else if progress.expiredEnd < head.expiredEnd {
            try indexer.removeExpired(before: head.expiredEnd)
        } else if progress.lastEarlyExpiry < head.lastEarlyExpiry {
            try indexer.removeNextEarlyExpiry(upTo: head.lastEarlyExpiry)
        } else if progress.end > head.lastPosition {
            return .complete
        } else if try !indexer.advance(writesPartial: writesPartial) {
            // A room's last event may have expired, so that no event follows the indexed ones.
            return writesPartial ? .complete : .partial
        }
        indexer.batch.put(keys.progress, indexer.progress.encoded, in: .default)
        try index.write(indexer.batch, addedBytes: size(indexer.progress) - size(old))
        return .unfinished
    }

    private init(
        rows: RoomRows,
        stored: SearchIndexRows,
        keys: SearchIndexKeys,
        progress: SearchProgress
    ) {
        self.rows = rows
        self.stored = stored
        self.keys = keys
        self.progress = progress
    }

    // MARK: Finding stale blocks

    /// Extends the last block with new events, and invalidates the blocks that they edit or redact.
    /// Returns false if there is nothing to write.
    private mutating func advance(writesPartial: Bool) throws -> Bool {
        var next = progress
        var edits: [(position: StreamPosition, target: StreamPosition)] = []
        var redacted: [StreamPosition] = []
        try rows.timeline(from: progress.end, to: .end, reverse: false) { [rows] event in
            if let header = event.header {
                if let target = try rows.editedPosition(by: header) {
                    edits.append((event.position, target))
                } else if header.hasType("m.room.redaction"), let id = try event.row().redacts,
                    let target = try rows.position(of: id)
                {
                    redacted.append(target)
                }
            }
            next.end = event.position.next
            next.openWeight += SearchBlock.weight(ofBytes: event.byteCount)
            return next.openWeight < SearchBlock.capacity
        }
        let isFull = next.openWeight >= SearchBlock.capacity
        guard isFull || writesPartial, next.end > progress.end,
            let last = try rows.reader.event(at: StreamPosition(next.end.raw - 1), in: rows.room)
        else { return false }
        let open = next.openStart..<next.end
        next.lastEventID = last.event.eventID
        if isFull { (next.openStart, next.openWeight) = (next.end, 0) }
        progress = next
        try invalidate(open)
        for (position, target) in edits where target < position {
            var value = ByteWriter()
            value.u64(target.raw)
            put(keys.edit(position), value.bytes)
            try invalidate(target..<target.next)
        }
        try removeText(at: redacted)
        return true
    }

    /// Invalidates the blocks that contain the text of redacted or expired events.
    private mutating func removeText(at positions: [StreamPosition]) throws {
        for position in Set(positions) where position < progress.end {
            // Such an edit has lost its relation, so only the index knows where its text is.
            let target = try stored.editTarget(of: position, keys)
            if target != nil { try remove(keys.edit(position), keys.edit(position.next)) }
            try invalidate((target ?? position)..<(target ?? position).next)
        }
    }

    private mutating func removeNextEarlyExpiry(upTo last: LogIndex) throws {
        var next: (index: LogIndex, positions: [StreamPosition]) = (last, [])
        try rows.reader.earlyExpiries(of: rows.room, after: progress.lastEarlyExpiry) {
            next = ($0, $1)
            return false
        }
        try removeText(at: next.positions)
        progress.lastEarlyExpiry = next.index
    }

    private mutating func removeExpired(before end: StreamPosition) throws {
        try invalidate(progress.expiredEnd..<end)
        try remove(keys.edit(progress.expiredEnd), keys.edit(end))
        progress.expiredEnd = end
    }

    /// Replaces the blocks that overlap a range with a gap.
    private mutating func invalidate(_ range: Range<StreamPosition>) throws {
        guard !progress.gaps.contains(where: { $0.overlaps(range) }) else { return }
        var (lower, upper) = (range.lowerBound, range.upperBound)
        try stored.blocks(keys, before: range.upperBound) { block in
            guard block.range.overlaps(range) else { return false }
            lower = min(lower, block.range.lowerBound)
            upper = max(upper, block.range.upperBound)
            return true
        }
        try remove(keys.block(lower), keys.block(upper))
        progress.gaps.append(lower..<upper)
    }

    // MARK: Building blocks

    /// Builds the first block of a gap. A range without events gets no block.
    private mutating func buildBlock(in gap: Range<StreamPosition>) throws {
        var builder = SearchBlockBuilder()
        var (end, weight) = (gap.upperBound, 0)
        var messages: [StreamPosition: UserID] = [:]
        try rows.timeline(from: gap.lowerBound, to: gap.upperBound, reverse: false) { event in
            guard weight < SearchBlock.capacity else {
                end = event.position
                return false
            }
            weight += SearchBlock.weight(ofBytes: event.byteCount)
            guard let header = event.header, let time = header.timelineTime else {
                throw ReadFailure.decryptionFailed(rows.roomID.raw)
            }
            builder.add(time: time)
            guard SearchFields.isSearchable(header) else { return true }
            let row = try event.row()
            guard row.redactedBy == nil,
                header.isState || row.relation?.kind != Relation.replacement
            else { return true }
            try addText(of: row, to: &builder)
            messages[event.position] = row.sender
            return true
        }
        if end < gap.upperBound { progress.gaps.append(end..<gap.upperBound) }
        guard weight > 0 else { return }
        try addEdits(of: messages, in: gap.lowerBound..<end, to: &builder)
        let block = try builder.encoded(end: end, key: rows.renderer.decryptor.searchKey)
        put(keys.block(gap.lowerBound), block)
    }

    /// Adds all edits of the messages, because different readers may see different edits.
    private func addEdits(
        of messages: [StreamPosition: UserID],
        in range: Range<StreamPosition>,
        to builder: inout SearchBlockBuilder
    ) throws {
        let (reader, room) = (rows.reader, rows.room)
        var weightLeft = Self.editWeightMax
        try reader.rows(
            RowPrefix<RelationSummaryRow>(reader.keys.key(.relationSummary).u64(room.number)),
            from: reader.keys.summary(room.number, range.lowerBound),
            to: reader.keys.summary(room.number, range.upperBound)
        ) { key, summary in
            guard summary.replacements > 0, let target = key.u64().map({ StreamPosition($0) }),
                let sender = messages[target]
            else { return true }
            try reader.relations(to: target, Relation.replacement, by: sender, in: room) {
                guard weightLeft > 0 else {
                    builder.add([], by: sender, under: .none)
                    return false
                }
                // `advance` adds a later edit, together with the row that its redaction needs.
                guard $0 < progress.end, let edit = try reader.event(at: $0, in: room)?.event else {
                    weightLeft -= 1
                    return true
                }
                weightLeft -= SearchBlock.weight(ofBytes: edit.sizeHint)
                try addText(of: EventRow(edit), to: &builder)
                return true
            }
            return true
        }
    }

    /// Adds the text of an event. It bypasses the event cache, which holds what clients read.
    private func addText(of row: EventRow, to builder: inout SearchBlockBuilder) throws {
        guard let header = try? SealedHeader(of: row.senderSealed) else { return }
        let decrypted: EventDecryptor.DecryptedContent
        do {
            decrypted = try rows.renderer.decryptor.decrypt(row, roomID: rows.roomID, version: nil)
        } catch ReadFailure.decryptionFailed {
            // Readers treat corrupt content as erased.
            return
        }
        guard !decrypted.isErased else { return }
        let fields = SearchFields(type: row.type, content: decrypted.content[...]).all
        let keys = ContentKeyID(header).forSearch
        builder.add(MessageText(fields: fields).tokens, by: row.sender, under: keys)
    }

    // MARK: Rows

    /// Adds a row that does not exist yet.
    private mutating func put(_ key: [UInt8], _ value: [UInt8]) {
        batch.put(key, value, in: .default)
        progress.bytes += key.count + value.count
    }

    /// Deletes the rows with `lower ≤ key < upper`.
    private mutating func remove(_ lower: [UInt8], _ upper: [UInt8]) throws {
        var found: [[UInt8]] = []
        var bytes = 0
        try stored.scan(from: lower, to: upper) { key, value in
            if found.count <= Self.pointDeletionsMax { found.append(Array(key)) }
            bytes += key.count + value.count
            return true
        }
        progress.bytes = max(0, progress.bytes - bytes)
        if found.count > Self.pointDeletionsMax {
            batch.deleteRange(from: lower, to: upper, in: .default)
        } else {
            for key in found { batch.delete(key, in: .default) }
        }
    }
}
