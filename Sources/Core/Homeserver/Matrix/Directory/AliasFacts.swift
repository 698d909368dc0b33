package import MatrixModel
package import Primitives
import Projections

/// A fact that reserves an alias for a room. The reservation lapses at `expiresAt` unless it is
/// confirmed.
package struct AliasReserved: FactPayload {
    package static var kind: UInt8 { 50 }
    package var restoreRule: RestoreRule { .undo }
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

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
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

/// A fact, also sent between partitions, that makes an alias point to a room.
package struct AliasConfirmed: PartitionMessage {
    package static var kind: UInt8 { 51 }
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .lost }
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

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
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
    ) throws -> MessageDisposition {
        // If the reservation has expired, the alias may belong to, or be reserved for, another
        // room. That claim takes precedence, and this room does not get the alias.
        guard let known = try decider.rows.alias(alias) else { return .recorded }
        let isOurs =
            known.isConfirmed
            ? known.roomID == roomID
                // The reservation may contain a placeholder room ID, so it is identified by its
                // creator.
            : known.creator == creator || known.expiresAt <= context.now
        return isOurs ? .recorded : .replaced([])
    }
}

/// A fact that records the removal of an alias.
package struct AliasRemoved: FactPayload {
    package static var kind: UInt8 { 52 }
    package var restoreRule: RestoreRule { .undo }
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

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        try rows.unlist(alias)
        rows.delete(rows.keys.alias(alias))
    }
}

extension Projector {
    /// Removes an alias from its room's list of aliases.
    fileprivate mutating func unlist(_ alias: RoomAlias) throws {
        guard let row = try self[keys.alias(alias)], row.isConfirmed else { return }
        delete(keys.aliasOfRoom(row.roomID, alias))
    }
}
