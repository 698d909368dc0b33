import Encryption
package import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import UnicodeText

/// One page of an administrator's list, in the order of the IDs.
package struct InventoryPage<ID: Sendable, Item: Sendable>: Sendable {
    package var items: [Item] = []
    /// The last ID that was examined, or nil if no further IDs exist.
    package var next: ID?

    /// The number of IDs that one page examines at most, which bounds the work of a search.
    fileprivate static var examinedMax: Int { 20_000 }

    /// Collects up to `limit` items.
    ///
    /// - Parameter ids: Sorted IDs. The page examines at most `examinedMax` of them.
    /// - Parameter item: Returns the item for an ID, or nil to omit it.
    fileprivate init(of ids: [ID], limit: Int, _ item: (ID) throws -> Item?) rethrows {
        var examined = 0
        while examined < min(ids.count, Self.examinedMax), items.count < limit {
            if let found = try item(ids[examined]) { items.append(found) }
            examined += 1
        }
        if examined < ids.count { next = ids[examined - 1] }
    }
}

/// The metadata of a room that administrators may see. It contains no message and no topic.
package struct RoomMetadata: Sendable {
    package let roomID: RoomID
    package let row: RoomRow
    package let head: RoomHeadRow
    package let name: String?
    package let alias: String?
    package let isEncrypted: Bool
    package let isErased: Bool
    package let isHeld: Bool
    /// The lifetime of messages in milliseconds, or nil if they never expire.
    package let lifetime: UInt64?
}

/// The paged lists of accounts, rooms and room members for administrators. Each `limit` must be
/// positive, and each list starts after the ID `after`.
extension ReadView {
    /// Returns accounts whose user ID or display name contains all terms of `search`.
    ///
    /// - Parameter isWanted: A further condition, or nil for none.
    package func accountPage(
        matching search: String,
        after: UserID?,
        limit: Int,
        where isWanted: ((AccountView) throws -> Bool)?
    ) throws(MatrixError) -> InventoryPage<UserID, AccountView> {
        typealias Page = InventoryPage<UserID, AccountView>
        return try mappingErrors {
            let query = SearchQuery(search)
            // All user IDs have the same server name, so only a complete ID is compared with it.
            let comparesServer = search.contains(":")
            let count = query.isEmpty && isWanted == nil ? limit : Page.examinedMax
            let ids = try ids(after: after, count: count + 1, \.accounts) { $0.account($1) }
            return try Page(of: ids, limit: limit) { user in
                guard let account = try account(user) else { return nil }
                if !query.isEmpty {
                    let id = comparesServer ? user.raw : "@\(user.localpart)"
                    let text = SearchText(id, try account.profile().displayName)
                    guard query.matches(text) else { return nil }
                }
                return try isWanted?(account) == false ? nil : account
            }
        }
    }

    /// Returns rooms whose name or main alias contains all terms of `search`. A complete alias or
    /// room ID selects only its room.
    package func roomPage(
        matching search: String,
        after: RoomID?,
        limit: Int,
        under policy: RetentionPolicy
    ) throws(MatrixError) -> InventoryPage<RoomID, RoomMetadata> {
        typealias Page = InventoryPage<RoomID, RoomMetadata>
        return try mappingErrors {
            if let named = try roomID(named: search) {
                return try Page(of: [named], limit: limit) { try metadata(of: $0, under: policy) }
            }
            let query = SearchQuery(search)
            let count = query.isEmpty ? limit : Page.examinedMax
            let ids = try ids(after: after, count: count + 1, \.rooms) { $0.roomByID($1) }
            return try Page(of: ids, limit: limit) { roomID in
                try metadata(of: roomID, under: policy).flatMap {
                    query.isEmpty || query.matches(SearchText($0.name, $0.alias)) ? $0 : nil
                }
            }
        }
    }

    /// Returns a user ID that satisfies a condition. It examines every account.
    package func anyUser(where matches: (UserID) -> Bool) throws(MatrixError) -> UserID? {
        try anyID(in: \.accounts, where: matches)
    }

    /// Returns a room alias that satisfies a condition. It examines every alias.
    package func anyAlias(where matches: (RoomAlias) -> Bool) throws(MatrixError) -> RoomAlias? {
        try anyID(in: \.aliases, where: matches)
    }

    private func anyID<ID: ByteStringRepresentable, Value: RowValue>(
        in table: (StateKeys) -> RowPrefix<Value>,
        where matches: (ID) -> Bool
    ) throws(MatrixError) -> ID? {
        try mappingErrors {
            var found: ID?
            for rows in served.map(reader) where found == nil {
                try rows.scan(table(rows.keys), from: nil) { rest, _ in
                    if let id = rest.last(as: ID.self), matches(id) { found = id }
                    return found == nil
                }
            }
            return found
        }
    }

    /// Returns the room ID that `text` is or, if `text` is an existing alias, points to.
    package func roomID(named text: String) throws(MatrixError) -> RoomID? {
        guard let name = RoomAlias(text) else { return RoomID(text) }
        return try alias(name)?.roomID
    }

    /// Returns the metadata of a room, or nil if the room does not exist.
    package func metadata(
        of roomID: RoomID,
        under policy: RetentionPolicy
    ) throws(MatrixError) -> RoomMetadata? {
        try mappingErrors {
            guard let rows = try rows(of: roomID), let head = try rows.reader.head(rows.room) else {
                return nil
            }
            let isErased =
                if case .destroyed = decryptor.key(rows.room.keyID) { true } else { false }
            // A member can put up to 64 KiB into these events.
            func text(_ type: ByteString, _ field: (JSONView) -> JSONView?) throws -> String? {
                guard !isErased, let event = try rows.currentState(type),
                    let content = try? JSONDocument(parsing: event.content).root,
                    let text = field(content)?.string, !text.isEmpty
                else { return nil }
                return String(text.unicodeScalars.prefix(255))
            }
            let retention = try rows.reader.state("m.room.retention", in: rows.room)?.event
            return RoomMetadata(
                roomID: roomID,
                row: rows.room,
                head: head,
                name: try text("m.room.name") { $0["name"] },
                alias: try text("m.room.canonical_alias") { $0["alias"] },
                isEncrypted: try rows.reader.state("m.room.encryption", in: rows.room) != nil,
                isErased: isErased,
                isHeld: try legalHold(on: roomID) != nil,
                lifetime: policy.lifetime(under: retention)
            )
        }
    }

    /// Returns the members of a room with the names of their memberships. Users who left are omitted.
    package func memberPage(
        of room: RoomMetadata,
        after: UserID?,
        limit: Int
    ) throws(MatrixError) -> InventoryPage<UserID, (userID: UserID, membership: String)> {
        typealias Page = InventoryPage<UserID, (userID: UserID, membership: String)>
        return try mappingErrors {
            let rows = home(of: room.roomID)
            let (number, type) = (room.row.number, "m.room.member" as ByteString)
            let users: [UserID] = try rows.ids(
                in: rows.keys.currentState(number, type: type),
                after: after,
                count: Page.examinedMax + 1
            ) { rows.keys.currentState(number, type, ByteString($0)) }
            return try Page(of: users, limit: limit) { user in
                guard let event = try rows.state(type, ByteString(user), in: room.row)?.event else {
                    return nil
                }
                let membership = Membership(ofContent: event.clear[...])
                return membership == .leave ? nil : (user, membership.name)
            }
        }
    }

    /// Returns the first `count` IDs of a table that is spread over all partitions.
    private func ids<ID: ByteStringRepresentable & Comparable, Value: RowValue>(
        after: ID?,
        count: Int,
        _ table: (StateKeys) -> RowPrefix<Value>,
        key: (StateKeys, ID) -> RowKey<Value>
    ) throws -> [ID] {
        var found: [ID] = []
        for rows in served.map(reader) {
            found += try rows.ids(in: table(rows.keys), after: after, count: count) {
                key(rows.keys, $0)
            }
        }
        return Array(found.sorted().prefix(count))
    }
}

extension StateReader {
    /// Returns the IDs that end the first `count` keys after the key of `after`.
    fileprivate func ids<ID: ByteStringRepresentable & Comparable, Value: RowValue>(
        in prefix: RowPrefix<Value>,
        after: ID?,
        count: Int,
        key: (ID) -> RowKey<Value>
    ) throws -> [ID] {
        var found: [ID] = []
        try scan(prefix, from: after.map(key)) { rest, _ in
            if let id = rest.last(as: ID.self), id != after { found.append(id) }
            return found.count < count
        }
        return found
    }
}
