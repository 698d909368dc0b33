import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections

/// A copy of the state history of a small room, or of some state keys of a large one.
///
/// An initial sync looks up the history of several state keys. Without this copy, each lookup is a
/// reverse scan, which has no Bloom filter and becomes slower as the store gains table files.
struct StateHistory: Sendable {
    /// The position of a state event, and its `StateHistoryRow.word`.
    typealias Change = (position: StreamPosition, word: String)

    private static let rowsMax = 256
    private static let rowsPerKeyMax = 32

    private var changes: [StateSlot: [Change]] = [:]
    /// Whether the copy contains every state key of the room.
    private let isComplete: Bool
    /// The approximate memory size in bytes.
    private(set) var cost = 0

    /// Derives the history from all events of a room, oldest first.
    init(timeline: [CopiedEvent]) {
        isComplete = true
        for event in timeline {
            guard let slot = event.slot else { continue }
            add((event.position, historyValue(ByteString(slot.type), event.clear)), to: slot)
        }
    }

    /// Reads the history of a room with one scan. Returns nil if it is too long.
    init?(of rows: RoomRows) throws {
        isComplete = true
        var count = 0
        try rows.reader.rows(rows.reader.keys.stateHistory(rows.room.number)) { key, row in
            guard let type = key.text(), let stateKey = key.text(), let position = key.u64() else {
                throw ReadFailure.decryptionFailed(rows.roomID.raw)
            }
            add((StreamPosition(position), row.word), to: StateSlot(type, stateKey))
            count += 1
            return count <= Self.rowsMax
        }
        guard count <= Self.rowsMax else { return nil }
    }

    /// Reads the histories of some state keys, and omits those that are too long.
    init(of slots: Set<StateSlot>, in rows: RoomRows) throws {
        isComplete = false
        for slot in slots {
            let (type, stateKey) = (ByteString(slot.type), ByteString(slot.key))
            var found: [Change] = []
            try rows.reader.rows(rows.reader.keys.stateHistory(rows.room.number, type, stateKey)) {
                if let position = $0.u64() { found.append((StreamPosition(position), $1.word)) }
                return found.count <= Self.rowsPerKeyMax
            }
            guard found.count <= Self.rowsPerKeyMax else { continue }
            changes[slot] = []
            for change in found { add(change, to: slot) }
        }
    }

    private mutating func add(_ change: Change, to slot: StateSlot) {
        changes[slot, default: []].append(change)
        cost += 160 + slot.type.utf8.count + slot.key.utf8.count + change.word.utf8.count
    }

    /// The changes of one state key, oldest first, or nil if they are not in the copy.
    subscript(slot: StateSlot) -> [Change]? { changes[slot] ?? (isComplete ? [] : nil) }

    /// The users in the order of their first member event, or nil if the copy is incomplete.
    var members: [HeroCandidate]? {
        guard isComplete else { return nil }
        var found: [(first: StreamPosition, member: HeroCandidate)] = []
        for (slot, changes) in changes where slot.isMember {
            guard let first = changes.first, let last = changes.last else { continue }
            let isPresent = Membership(last.word)?.isPresent == true
            found.append((first.position, (UserID(trusted: slot.key), isPresent)))
        }
        return found.sorted { $0.first < $1.first }.map(\.member)
    }
}

extension StateSlot {
    init(memberOf userID: UserID) { self.init("m.room.member", userID.raw) }

    var isMember: Bool { ByteString(type) == "m.room.member" }
}
