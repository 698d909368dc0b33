import KeyValue
import MatrixModel
import Primitives
import Projections

extension ReceiptsSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        guard let room = try rows.room(roomID), var head = try rows.head(room.number) else {
            return
        }
        var readers: Set<UserID> = []
        var grown: [RowPrefix<ReceiptRow>: Receipt] = [:]
        for receipt in receipts {
            let key = rows.keys.receipt(room.number, receipt.userID, receipt.type, receipt.thread)
            let before = try rows[key]
            if let before {
                // A receipt never moves backwards, regardless of the order in which devices send
                // receipts.
                guard before.receipt.position < receipt.position else { continue }
                rows.delete(rows.keys.receiptLog(room.number, before))
            }
            let row = ReceiptRow(index: place.index, receipt: receipt)
            rows.put(key, row)
            rows.put(rows.keys.receiptLog(room.number, row), row)
            readers.insert(receipt.userID)
            if receipt.thread.isEmpty {
                try rows.dropThreads(readWith: receipt, in: room.number)
            } else if before == nil {
                let all = rows.keys.receipts(room.number, receipt.userID, receipt.type)
                rows.unwrittenThreads[all, default: []].insert(receipt.thread)
                rows.threadCounts[all]? += 1
                grown[all] = receipt
            }
        }
        for receipt in grown.values { try rows.limitThreads(of: receipt, in: room.number) }
        guard !readers.isEmpty else { return }
        head.lastReceipt = place.index
        rows.setHead(room.number, head)
        rows.notify(.receipts(roomID: roomID, index: place.index, readers: readers.sorted()))
    }
}

extension Projector {
    /// Deletes the threaded receipts that an unthreaded receipt covers.
    fileprivate mutating func dropThreads(readWith unthreaded: Receipt, in room: UInt64) throws {
        guard try countThreads(of: unthreaded, in: room) > 0 else { return }
        for row in try threads(of: unthreaded, in: room)
        where row.receipt.position <= unthreaded.position {
            drop(row, in: room)
        }
    }

    /// Limits a user's threaded receipts to `Receipt.threadsMax`, because every receipt is sent to
    /// all members of the room.
    ///
    /// The receipts with the oldest positions are deleted. The unthreaded receipt advances to the
    /// last of them, so that their threads remain read.
    fileprivate mutating func limitThreads(of reader: Receipt, in room: UInt64) throws {
        guard try countThreads(of: reader, in: room) > Receipt.threadsMax else { return }
        let threads = try threads(of: reader, in: room)
        guard threads.count > Receipt.threadsMax else { return }
        let oldest = threads.sorted {
            ($0.receipt.position, $0.receipt.thread) < ($1.receipt.position, $1.receipt.thread)
        }.prefix(threads.count - Receipt.threadsMax)
        for row in oldest { drop(row, in: room) }
        guard var furthest = oldest.last else { return }
        furthest.receipt.thread = ""
        let key = keys.receipt(room, reader.userID, reader.type, "")
        if let existing = try self[key] {
            guard existing.receipt.position < furthest.receipt.position else { return }
            // The index is preserved, so that the next receipt finds the receipt log row that other
            // users were sent.
            furthest.index = existing.index
        }
        put(key, furthest)
    }

    private mutating func drop(_ row: ReceiptRow, in room: UInt64) {
        let receipt = row.receipt
        delete(keys.receipt(room, receipt.userID, receipt.type, receipt.thread))
        delete(keys.receiptLog(room, row))
        threadCounts[keys.receipts(room, receipt.userID, receipt.type)]? -= 1
    }

    /// Returns the number of a user's threaded receipts of one type. The count is computed on first
    /// use and then cached.
    fileprivate mutating func countThreads(of reader: Receipt, in room: UInt64) throws -> Int {
        let all = keys.receipts(room, reader.userID, reader.type)
        if let known = threadCounts[all] { return known }
        let count = try threads(of: reader, in: room).count
        threadCounts[all] = count
        return count
    }

    /// Returns a user's threaded receipts of one type, in no particular order.
    private func threads(of reader: Receipt, in room: UInt64) throws -> [ReceiptRow] {
        let all = keys.receipts(room, reader.userID, reader.type)
        var threads = unwrittenThreads[all] ?? []
        try store.scan(from: all.bytes, to: all.end, in: .state, reverse: false) { key, _ in
            var rest = KeyParser(key, skipping: all.bytes.count)
            if let thread = rest.last(as: ByteString.self), !thread.isEmpty {
                threads.insert(thread)
            }
            return true
        }
        return try threads.compactMap {
            try self[keys.receipt(room, reader.userID, reader.type, $0)]
        }
    }
}

extension Receipt {
    /// The maximum number of threaded receipts for each user, room and receipt type.
    package static let threadsMax = 1_000
}
