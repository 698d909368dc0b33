package import MatrixModel
package import Primitives
import Projections

/// An alias is held for a room until `expiresAt` unless confirmed.
package struct AliasReserved: FactPayload {
    package static var kind: UInt8 { 50 }
    package static var retention: Retention { .kept }
    package var alias: RoomAlias
    package var roomID: RoomID
    package var creator: UserID
    package var expiresAt: WallTime

    package init(alias: RoomAlias, roomID: RoomID, creator: UserID, expiresAt: WallTime) {
        self.alias = alias
        self.roomID = roomID
        self.creator = creator
        self.expiresAt = expiresAt
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(alias)
        writer.string(roomID)
        writer.string(creator)
        writer.varint(expiresAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        alias = try reader.string()
        roomID = try reader.string()
        creator = try reader.string()
        expiresAt = try reader.wallTime()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        let row = AliasRow(
            roomID: roomID,
            creator: creator,
            isConfirmed: false,
            expiresAt: expiresAt
        )
        rows.put(rows.keys.alias(alias), row)
    }
}

/// An alias points to a room.
package struct AliasConfirmed: PartitionMessage {
    package static var kind: UInt8 { 51 }
    package static var retention: Retention { .kept }
    package var alias: RoomAlias
    package var roomID: RoomID
    package var creator: UserID

    package init(alias: RoomAlias, roomID: RoomID, creator: UserID) {
        self.alias = alias
        self.roomID = roomID
        self.creator = creator
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(alias)
        writer.string(roomID)
        writer.string(creator)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        alias = try reader.string()
        roomID = try reader.string()
        creator = try reader.string()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        try rows.unlist(alias)
        let row = AliasRow(roomID: roomID, creator: creator, isConfirmed: true, expiresAt: .zero)
        rows.put(rows.keys.alias(alias), row)
        rows.put(rows.keys.aliasOfRoom(roomID, alias), .empty)
    }

    package var scopes: [ByteString] { [ByteString(alias)] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Reception {
        // A confirmation that comes after its reservation has lapsed may find another owner, or another's
        // reservation: what these were promised holds, and the room does without.
        guard let known = try decider.rows.alias(alias) else { return .recorded }
        let isOurs =
            known.isConfirmed
            ? known.roomID == roomID
                // The reservation may name a placeholder for the room, so its creator tells whose it is.
            : known.creator == creator || known.expiresAt <= context.now
        return isOurs ? .recorded : .replaced([])
    }
}

/// An alias is free again.
package struct AliasRemoved: FactPayload {
    package static var kind: UInt8 { 52 }
    package static var retention: Retention { .kept }
    package var alias: RoomAlias

    package init(alias: RoomAlias) {
        self.alias = alias
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(alias)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        alias = try reader.string()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        try rows.unlist(alias)
        rows.delete(rows.keys.alias(alias))
    }
}

extension RowFolder {
    /// Takes an alias out of the list of its room.
    fileprivate mutating func unlist(_ alias: RoomAlias) throws {
        guard let row = try self[keys.alias(alias)], row.isConfirmed else { return }
        delete(keys.aliasOfRoom(row.roomID, alias))
    }
}
