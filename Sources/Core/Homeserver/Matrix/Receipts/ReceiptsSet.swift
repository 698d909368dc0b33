import KeyValue
import Keyspace
package import MatrixModel
package import Primitives
import Projections

/// Receipts of one room; `thread` is empty for unthreaded ones.
package struct ReceiptsSet: FactPayload {
    package static var kind: UInt8 { 20 }
    package static var retention: Retention { .passing }
    package var roomID: RoomID
    package var receipts: [Receipt]

    package init(roomID: RoomID, receipts: [Receipt]) {
        self.roomID = roomID
        self.receipts = receipts
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.varint(receipts.count)
        for each in receipts { each.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        receipts = []
        for _ in 0..<(try reader.count(limit: EntryBody.factsMax)) {
            receipts.append(try Receipt(from: &reader))
        }
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        guard let room = try rows.room(roomID), var head = try rows.head(room.number) else {
            return
        }
        var isNews = false
        var grown: [RowPrefix<ReceiptRow>: Receipt] = [:]
        for receipt in receipts {
            let key = rows.keys.receipt(room.number, receipt.userID, receipt.type, receipt.thread)
            let before = try rows[key]
            if let before {
                // What was read stays read, in whatever order two devices say so.
                guard before.receipt.position < receipt.position else { continue }
                rows.delete(rows.keys.receiptLog(room.number, before))
            }
            let row = ReceiptRow(index: place.index, receipt: receipt)
            rows.put(key, row)
            rows.put(rows.keys.receiptLog(room.number, row), row)
            isNews = true
            if receipt.thread.isEmpty {
                try rows.dropThreads(readWith: receipt, in: room.number)
            } else if before == nil {
                let all = rows.keys.receipts(room.number, receipt.userID, receipt.type)
                rows.threadsAhead[all, default: []].insert(receipt.thread)
                rows.threadCounts[all]? += 1
                grown[all] = receipt
            }
        }
        for receipt in grown.values { try rows.limitThreads(of: receipt, in: room.number) }
        guard isNews else { return }
        head.lastReceipt = place.index
        rows.setHead(room.number, head)
        rows.note(.receipts(roomID: roomID, index: place.index))
    }
}

extension RowFolder {
    /// Whoever read a room as a whole has read its threads up to there.
    fileprivate mutating func dropThreads(readWith whole: Receipt, in room: UInt64) throws {
        guard try countThreads(of: whole, in: room) > 0 else { return }
        for row in try threads(of: whole, in: room) where row.receipt.position <= whole.position {
            drop(row, in: room)
        }
    }

    /// Everybody in the room is told of every receipt, so nobody has them for thousands of threads. Of too many
    /// those furthest back go, and all up to there counts as read, so that their threads stay so.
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
        if let said = try self[key] {
            guard said.receipt.position < furthest.receipt.position else { return }
            // By its index, the next one finds what others were told.
            furthest.index = said.index
        }
        put(key, furthest)
    }

    private mutating func drop(_ row: ReceiptRow, in room: UInt64) {
        let receipt = row.receipt
        delete(keys.receipt(room, receipt.userID, receipt.type, receipt.thread))
        delete(keys.receiptLog(room, row))
        threadCounts[keys.receipts(room, receipt.userID, receipt.type)]? -= 1
    }

    /// For how many threads a reader has receipts of one type: counted when it is first asked, and kept from then on.
    fileprivate mutating func countThreads(of reader: Receipt, in room: UInt64) throws -> Int {
        let all = keys.receipts(room, reader.userID, reader.type)
        if let known = threadCounts[all] { return known }
        let count = try threads(of: reader, in: room).count
        threadCounts[all] = count
        return count
    }

    /// A reader's receipts of one type for threads, in no order.
    private func threads(of reader: Receipt, in room: UInt64) throws -> [ReceiptRow] {
        let all = keys.receipts(room, reader.userID, reader.type)
        var threads = threadsAhead[all] ?? []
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

/// One receipt: `user` has read up to `eventID`.
package struct Receipt: Sendable, Hashable {
    /// Threads of a room that one reader has receipts for, of each type.
    package static let threadsMax = 1_000

    package var userID: UserID
    /// `m.read` or `m.read.private`.
    package var type: ByteString
    /// `main`, a thread root, or empty for unthreaded.
    package var thread: ByteString
    package var eventID: EventID
    /// `StreamPosition.raw` of the event.
    package var position: UInt64
    package var timestamp: WallTime

    package init(
        userID: UserID,
        type: ByteString,
        thread: ByteString,
        eventID: EventID,
        position: UInt64,
        timestamp: WallTime
    ) {
        self.userID = userID
        self.type = type
        self.thread = thread
        self.eventID = eventID
        self.position = position
        self.timestamp = timestamp
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(type)
        writer.string(thread)
        writer.string(eventID)
        writer.u64(position)
        writer.varint(timestamp)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        type = try reader.string()
        thread = try reader.string()
        eventID = try reader.string()
        position = try reader.u64()
        timestamp = try reader.wallTime()
    }
}
