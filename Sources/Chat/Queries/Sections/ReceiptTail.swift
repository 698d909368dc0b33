import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync
import Synchronization

/// A copy of a room's newest receipts, with the serialised public ones for recent readers' positions.
final class ReceiptTail: Sendable {
    private static let rowsMax = 512
    /// The limit of the serialised receipts, as a multiple of the number of rows.
    private static let copiesMax = 4

    /// The receipts after `start`, up to and including `end`, oldest first.
    private let rows: [ReceiptRow]
    private let start: LogIndex
    private let end: LogIndex
    /// Whether older receipts were omitted because of `rowsMax`.
    private let isFull: Bool
    /// The `m.receipt` events, by the number of newest rows that they cover.
    private let serialized = Mutex<[Int: [[UInt8]]]>([:])

    private init(_ rows: [ReceiptRow], start: LogIndex, end: LogIndex, isFull: Bool) {
        let dropped = rows.dropLast(Self.rowsMax).last
        self.rows = dropped == nil ? rows : Array(rows.suffix(Self.rowsMax))
        self.start = dropped?.index ?? start
        self.end = end
        self.isFull = isFull || dropped != nil
    }

    /// Reads the receipts after `since`, apart from those that `previous` already contains.
    static func read(
        _ room: RoomRows,
        _ head: RoomHeadRow,
        since: LogIndex,
        reusing previous: ReceiptTail?
    ) throws -> ReceiptTail {
        let (reader, end) = (room.reader, head.lastReceipt)
        let base = previous?.reaches(since) == true ? previous : nil
        if let base, base.end == end { return base }
        let lower = base?.end ?? since
        guard lower < end else { return ReceiptTail([], start: end, end: end, isFull: false) }
        var added: [ReceiptRow] = []
        var start = LogIndex.zero
        let first = base.map { reader.keys.receiptLog(room.room.number, from: $0.end.next) }
        try reader.rows(reader.keys.receiptLog(room.room.number), from: first, reverse: true) {
            if $1.index > lower { added.append($1) } else { start = $1.index }
            return $1.index > lower && added.count <= rowsMax
        }
        added.reverse()
        guard let base else { return ReceiptTail(added, start: start, end: end, isFull: false) }
        let byUser = Dictionary(grouping: added.map(\.receipt), by: \.userID)
        let kept = base.rows.filter { old in
            byUser[old.receipt.userID]?.contains {
                $0.type == old.receipt.type && $0.thread == old.receipt.thread
            } != true
        }
        // A receipt can also delete the same user's receipts for other threads.
        if kept.contains(where: { !$0.receipt.thread.isEmpty && byUser[$0.receipt.userID] != nil })
        {
            return try read(room, head, since: base.start, reusing: nil)
        }
        return ReceiptTail(kept + added, start: base.start, end: end, isFull: base.isFull)
    }

    /// The approximate memory size in bytes.
    var cost: Int { rows.count * (256 + Self.copiesMax * 64) }

    /// Returns whether the tail has as many of the receipts after `since` as any tail can have.
    func reaches(_ since: LogIndex) -> Bool { start <= since || isFull }

    /// Returns the receipts after `index`, private ones included, or nil if some are not cached.
    private func rows(since index: LogIndex) -> ArraySlice<ReceiptRow>? {
        guard start <= index else { return nil }
        return rows[(rows.lastIndex { $0.index <= index }.map { $0 + 1 } ?? 0)...]
    }

    /// Returns whether the user has set a receipt after `index`, or nil if that is unknown.
    func contains(_ user: UserID, since index: LogIndex) -> Bool? {
        rows(since: index)?.contains { $0.receipt.userID == user }
    }

    /// Returns the `m.receipt` events after `index`. Returns nil if some receipts are not cached, or
    /// if `reader` must also receive a private receipt.
    func sharedEvents(since index: LogIndex, for reader: UserID) -> [[UInt8]]? {
        guard let wanted = rows(since: index),
            !wanted.contains(where: { $0.receipt.userID == reader && $0.receipt.isPrivate })
        else { return nil }
        if let known = serialized.withLock({ $0[wanted.count] }) { return known }
        let shared = wanted.filter { row in
            #if PLANTED_BUGS
            if PlantedBug.privateReceiptShared.isActive { return true }
            #endif
            return !row.receipt.isPrivate
        }
        let events = receiptEvents(shared.map { ReceiptText($0.receipt) })
        serialized.withLock {
            if $0.keys.reduce(wanted.count, +) > Self.copiesMax * rows.count { $0 = [:] }
            $0[wanted.count] = events
        }
        return events
    }
}

extension Receipt {
    /// Whether only the user who set the receipt may receive it.
    var isPrivate: Bool { type == "m.read.private" }
}
