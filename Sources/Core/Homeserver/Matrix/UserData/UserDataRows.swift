package import Encryption
package import MatrixModel
package import Primitives
package import Projections

extension AccountDataUsageRow {
    /// Updates the totals when an item of `now` bytes replaces one of `before` bytes. `before` is
    /// nil for a new item.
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
    ) -> RowKey<EncryptedRow> {
        RowKey(key(.accountData).text(user).text(room?.raw ?? "").last(type))
    }
    package func accountData(_ user: UserID) -> RowPrefix<EncryptedRow> {
        RowPrefix(key(.accountData).text(user))
    }
    package func accountData(_ user: UserID, _ room: RoomID?) -> RowPrefix<EncryptedRow> {
        RowPrefix(key(.accountData).text(user).text(room?.raw ?? ""))
    }
    /// Items are sorted by the log index that set them, so that a sync reads only the new ones.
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
    package func accountDataUsage(_ user: UserID) -> RowKey<AccountDataUsageRow> {
        RowKey(key(.accountDataCounts).last(user))
    }
    package func filter(_ user: UserID, _ id: String) -> RowKey<EncryptedRow> {
        RowKey(key(.filter).text(user).last(id))
    }
    package func filters(_ user: UserID) -> RowPrefix<EncryptedRow> {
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
    ) throws -> EncryptedRow? {
        try self[keys.accountData(user, roomID, type)]
    }

    /// Global account data when `roomID` is nil, else that room's.
    package func accountData(
        _ user: UserID,
        _ roomID: RoomID?
    ) throws -> [(type: ByteString, row: EncryptedRow)] {
        try named(keys.accountData(user, roomID)).map { ($0.name, $0.row) }
    }

    /// An item of account data; its room is nil for a global one.
    package typealias AccountDataItem = (roomID: RoomID?, type: ByteString, row: EncryptedRow)

    /// Returns all account data of a user, both global and for rooms.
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

    /// Returns the account data set after `index`, in the order in which it was set.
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

    package func accountDataUsage(_ user: UserID) throws -> AccountDataUsageRow {
        try self[keys.accountDataUsage(user)] ?? AccountDataUsageRow()
    }

    package func filter(_ user: UserID, _ id: String) throws -> EncryptedRow? {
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
