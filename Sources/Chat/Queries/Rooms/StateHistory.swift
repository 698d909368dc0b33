import Homeserver
import MatrixModel
import Primitives
import Projections

/// The complete state history of a small room, read with one scan.
///
/// An initial sync looks up the history of most state keys. Without this copy, each lookup is a
/// reverse scan, which has no Bloom filter and becomes slower as the store gains table files.
final class StateHistory: Sendable {
    /// The position of a state event, and its `StateHistoryRow.word`.
    typealias Change = (position: StreamPosition, word: String)

    private static let membersMax = 100
    private static let rowsMax = 256

    private let changes: [StateSlot: [Change]]
    /// The approximate memory size in bytes.
    let cost: Int

    /// Reads the history of a room. Returns nil if it is too long.
    init?(of rows: RoomRows, _ head: RoomHeadRow) throws {
        guard Int(head.counts.joined) <= Self.membersMax else { return nil }
        var changes: [StateSlot: [Change]] = [:]
        var (count, cost) = (0, 0)
        try rows.reader.rows(rows.reader.keys.stateHistory(rows.room.number)) { key, row in
            guard let type = key.text(), let stateKey = key.text(), let position = key.u64() else {
                throw ReadFailure.decryptionFailed(rows.roomID.raw)
            }
            changes[StateSlot(type, stateKey), default: []].append(
                (StreamPosition(position), row.word)
            )
            count += 1
            cost += 160 + type.utf8.count + stateKey.utf8.count + row.word.utf8.count
            return count <= Self.rowsMax
        }
        guard count <= Self.rowsMax else { return nil }
        self.changes = changes
        self.cost = cost
    }

    /// The changes of one state key, oldest first.
    subscript(type: ByteString, stateKey: ByteString) -> [Change] {
        changes[StateSlot(type.raw, stateKey.raw)] ?? []
    }
}
