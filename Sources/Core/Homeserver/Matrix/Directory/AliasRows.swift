package import MatrixModel
package import Primitives
package import Projections

/// A stored room alias, either reserved or confirmed.
package struct AliasRow: Row {
    package var roomID: RoomID
    package var creator: UserID
    package var isConfirmed: Bool
    /// The end of the reservation, or `.zero` for a confirmed alias.
    package var expiresAt: WallTime
    package init(roomID: RoomID, creator: UserID, isConfirmed: Bool, expiresAt: WallTime) {
        self.roomID = roomID
        self.creator = creator
        self.isConfirmed = isConfirmed
        self.expiresAt = expiresAt
    }
    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.string(creator)
        writer.bool(isConfirmed)
        writer.varint(expiresAt)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        creator = try reader.string()
        isConfirmed = try reader.bool()
        expiresAt = try reader.wallTime()
    }
}

extension StateKeys {
    package func alias(_ alias: RoomAlias) -> RowKey<AliasRow> { RowKey(key(.alias).last(alias)) }
    package var aliases: RowPrefix<AliasRow> { RowPrefix(key(.alias)) }
    package func aliasOfRoom(_ roomID: RoomID, _ alias: RoomAlias) -> RowKey<BareRow> {
        RowKey(key(.aliasOfRoom).text(roomID).last(alias))
    }
    package func aliases(ofRoom roomID: RoomID) -> RowPrefix<BareRow> {
        RowPrefix(key(.aliasOfRoom).text(roomID))
    }
}

extension StateReader {
    package func alias(_ alias: RoomAlias) throws -> AliasRow? { try self[keys.alias(alias)] }

    /// Returns this partition's confirmed aliases for a room, sorted.
    package func aliases(of roomID: RoomID) throws -> [RoomAlias] {
        try named(keys.aliases(ofRoom: roomID), as: RoomAlias.self).map(\.name)
    }
}
