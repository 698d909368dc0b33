package import MatrixModel
package import Projections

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
