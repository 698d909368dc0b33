import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync
import Synchronization

/// The receipts of a room that initial syncs send. Of a very large room, they send only the newest
/// receipts and the reader's own, so that their size does not grow with the members.
final class InitialReceipts: Sendable {
    /// The number of joined members up to which all receipts are sent.
    private static let membersMax: UInt32 = 500
    private static let newestCount = 100

    private let lastReceipt: LogIndex
    private let limit: Int
    /// Private receipts are included.
    private let receipts: [Receipt]
    /// The `m.receipt` events with the public receipts, once they have been serialised.
    private let serialized = Mutex<[[UInt8]]?>(nil)

    init(_ rows: RoomRows, _ head: RoomHeadRow) throws {
        let limit = Self.limit(head)
        var found: [Receipt] = []
        if head.lastReceipt > .zero {
            let log = rows.reader.keys.receiptLog(rows.room.number)
            // A forward scan is faster.
            try rows.reader.rows(log, reverse: limit < .max) { _, row in
                found.append(row.receipt)
                return found.count < limit
            }
        }
        self.limit = limit
        lastReceipt = head.lastReceipt
        receipts = found
    }

    private static func limit(_ head: RoomHeadRow) -> Int {
        head.counts.joined > membersMax ? newestCount : .max
    }

    private var isComplete: Bool { receipts.count < limit }

    /// The approximate memory size in bytes.
    var cost: Int { 256 + receipts.count * 320 }

    func isValid(at head: RoomHeadRow) -> Bool {
        lastReceipt == head.lastReceipt && limit == Self.limit(head)
    }

    /// Returns all receipts of a user, or nil if they must be read from the state store.
    func receipts(of user: UserID) -> [Receipt]? {
        guard isComplete else { return nil }
        let own = receipts.filter { $0.userID == user }
        // A user at the limit of threads can have an unthreaded receipt that is not in the log.
        return own.count < Receipt.threadsMax ? own : nil
    }

    /// Returns the reader's own receipts, and the public receipts of other users that are wanted.
    func visible(
        to reader: UserID,
        in rows: RoomRows,
        where isWanted: (Receipt) -> Bool = { _ in true }
    ) throws -> [Receipt] {
        let own =
            isComplete
            ? receipts.filter { $0.userID == reader }
            : try rows.reader.receipts(of: reader, in: rows.room)
        return own + receipts.filter { $0.userID != reader && !$0.isPrivate && isWanted($0) }
    }

    /// Returns `visible` as `m.receipt` events, or nil if they differ from those of other readers.
    func sharedEvents(for reader: UserID) -> [[UInt8]]? {
        guard isComplete, !receipts.contains(where: { $0.userID == reader && $0.isPrivate })
        else { return nil }
        if let known = serialized.withLock({ $0 }) { return known }
        let events = receiptEvents(receipts.filter { !$0.isPrivate }.map(ReceiptText.init))
        serialized.withLock { $0 = events }
        return events
    }
}

extension RoomRows {
    /// Returns the receipts for an initial sync, from the shared copy if there is one.
    func initialReceipts() throws -> InitialReceipts? {
        try copiedReceipts ?? head().map { try InitialReceipts(self, $0) }
    }

    /// Returns all receipts of a user, private ones included.
    func receipts(of user: UserID) throws -> [Receipt] {
        try copiedReceipts?.receipts(of: user) ?? reader.receipts(of: user, in: room)
    }
}
