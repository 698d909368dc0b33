package import Encryption
import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// How much account data a user has: items, and their sealed bytes together.
package struct AccountDataTallyRow: Row {
    package var items: UInt64
    package var bytes: UInt64
    package init(items: UInt64 = 0, bytes: UInt64 = 0) {
        self.items = items
        self.bytes = bytes
    }
    package func encode(into writer: inout ByteWriter) {
        writer.varint(items)
        writer.varint(bytes)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        items = try reader.varint()
        bytes = try reader.varint()
    }

    /// One item takes the place of another, or of none.
    package mutating func replace(_ before: Int?, with now: Int) {
        if before == nil { items += 1 }
        bytes -= min(bytes, UInt64(before ?? 0))
        bytes += UInt64(now)
    }
}

extension RoomID {
    /// Wraps the room of an account data key. Returns nil for global data, whose room is empty.
    fileprivate init?(stored text: String) {
        guard !text.isEmpty else { return nil }
        self.init(trusted: text)
    }
}

extension StateKeys {
    package func accountData(
        _ user: UserID,
        _ room: RoomID?,
        _ type: ByteString
    ) -> RowKey<SealedRow> {
        RowKey(key(.accountData).text(user).text(room?.raw ?? "").last(type))
    }
    package func accountData(_ user: UserID) -> RowPrefix<SealedRow> {
        RowPrefix(key(.accountData).text(user))
    }
    package func accountData(_ user: UserID, _ room: RoomID?) -> RowPrefix<SealedRow> {
        RowPrefix(key(.accountData).text(user).text(room?.raw ?? ""))
    }
    /// Items by the index that set them: a sync reads those that are new and no others.
    package func accountDataLog(
        _ user: UserID,
        _ index: LogIndex,
        _ room: RoomID?,
        _ type: ByteString
    ) -> RowKey<BareRow> {
        RowKey(key(.accountDataLog).text(user).u64(index.raw).text(room?.raw ?? "").last(type))
    }
    package func accountDataLog(_ user: UserID, from index: LogIndex) -> RowKey<BareRow> {
        RowKey(key(.accountDataLog).text(user).u64(index.raw))
    }
    package func accountDataLog(_ user: UserID) -> RowPrefix<BareRow> {
        RowPrefix(key(.accountDataLog).text(user))
    }
    package func accountDataTally(_ user: UserID) -> RowKey<AccountDataTallyRow> {
        RowKey(key(.accountDataTally).last(user))
    }
    package func filter(_ user: UserID, _ id: String) -> RowKey<SealedRow> {
        RowKey(key(.filter).text(user).last(id))
    }
    package func filters(_ user: UserID) -> RowPrefix<SealedRow> {
        RowPrefix(key(.filter).text(user))
    }
}

extension ItemBinding {
    package static func filter(_ user: UserID, _ id: String) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .filter, name: id)
    }
    /// `roomID` is nil for global account data.
    package static func accountData(
        _ user: UserID,
        _ roomID: RoomID?,
        _ type: ByteString
    ) -> ItemBinding {
        guard let roomID else {
            return ItemBinding(user: user.raw, kind: .accountData, name: type.raw)
        }
        return ItemBinding(user: user.raw, kind: .roomAccountData, name: "\(roomID)\u{0}\(type)")
    }
}

extension StateReader {
    /// `roomID` is nil for global account data.
    package func accountData(
        _ user: UserID,
        _ roomID: RoomID?,
        _ type: ByteString
    ) throws -> SealedRow? {
        try self[keys.accountData(user, roomID, type)]
    }

    /// Global account data when `roomID` is nil, else that room's.
    package func accountData(
        _ user: UserID,
        _ roomID: RoomID?
    ) throws -> [(type: ByteString, row: SealedRow)] {
        try named(keys.accountData(user, roomID)).map { ($0.name, $0.row) }
    }

    /// An item of account data; its room is nil for a global one.
    package typealias AccountDataItem = (roomID: RoomID?, type: ByteString, row: SealedRow)

    /// All account data of a user, of all rooms.
    package func accountData(_ user: UserID) throws -> [AccountDataItem] {
        var found: [AccountDataItem] = []
        try rows(keys.accountData(user)) { key, row in
            if let room = key.text(), let type = key.last(as: ByteString.self) {
                found.append((RoomID(stored: room), type, row))
            }
            return true
        }
        return found
    }

    /// What was set of it after `index`, in the order in which it was.
    package func accountData(
        _ user: UserID,
        since index: LogIndex
    ) throws -> [AccountDataItem] {
        var set: [(room: RoomID?, type: ByteString)] = []
        let first = keys.accountDataLog(user, from: index.next)
        try scan(keys.accountDataLog(user), from: first) { key, _ in
            if key.u64() != nil, let room = key.text(), let type = key.last(as: ByteString.self) {
                set.append((RoomID(stored: room), type))
            }
            return true
        }
        return try set.compactMap { room, type in
            try accountData(user, room, type).map { (room, type, $0) }
        }
    }

    package func accountDataTally(_ user: UserID) throws -> AccountDataTallyRow {
        try self[keys.accountDataTally(user)] ?? AccountDataTallyRow()
    }

    package func filter(_ user: UserID, _ id: String) throws -> SealedRow? {
        try self[keys.filter(user, id)]
    }

    package func filterCount(_ user: UserID) throws -> Int {
        var count = 0
        try scan(keys.filters(user)) { _, _ in
            count += 1
            return true
        }
        return count
    }
}
