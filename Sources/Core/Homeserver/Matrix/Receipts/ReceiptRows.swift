package import MatrixModel
package import Primitives
package import Projections

extension StateKeys {
    package func receipt(
        _ room: UInt64,
        _ user: UserID,
        _ type: ByteString,
        _ thread: ByteString
    ) -> RowKey<ReceiptRow> {
        RowKey(key(.receipt).u64(room).text(user).text(type).last(thread))
    }
    package func receipts(_ room: UInt64, _ user: UserID) -> RowPrefix<ReceiptRow> {
        RowPrefix(key(.receipt).u64(room).text(user))
    }
    /// A user's receipts of one type: the unthreaded receipt first, then the threaded ones.
    package func receipts(
        _ room: UInt64,
        _ user: UserID,
        _ type: ByteString
    ) -> RowPrefix<ReceiptRow> {
        RowPrefix(key(.receipt).u64(room).text(user).text(type))
    }
    /// Receipts are sorted by the log index that set them, so that a sync reads only the new ones.
    package func receiptLog(_ room: UInt64, _ row: ReceiptRow) -> RowKey<ReceiptRow> {
        RowKey(
            key(.receiptLog).u64(room).u64(row.index.raw).text(row.receipt.userID)
                .text(row.receipt.type).last(row.receipt.thread)
        )
    }
    package func receiptLog(_ room: UInt64, from index: LogIndex) -> RowKey<ReceiptRow> {
        RowKey(key(.receiptLog).u64(room).u64(index.raw))
    }
    package func receiptLog(_ room: UInt64) -> RowPrefix<ReceiptRow> {
        RowPrefix(key(.receiptLog).u64(room))
    }
}

extension StateReader {
    /// Returns the receipts set after `index`, in the order in which they were set.
    package func receipts(in room: RoomRow, since index: LogIndex) throws -> [Receipt] {
        var found: [Receipt] = []
        let first = keys.receiptLog(room.number, from: index.next)
        try rows(keys.receiptLog(room.number), from: first) { _, row in
            found.append(row.receipt)
            return true
        }
        return found
    }

    package func receipts(of user: UserID, in room: RoomRow) throws -> [Receipt] {
        var found: [Receipt] = []
        try rows(keys.receipts(room.number, user)) { _, row in
            found.append(row.receipt)
            return true
        }
        return found
    }
}
