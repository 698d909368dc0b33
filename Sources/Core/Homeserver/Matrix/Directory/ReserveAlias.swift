package import MatrixModel
package import Primitives

/// A command that reserves an alias for a room that is being created, or assigns it to an existing
/// room.
package struct ReserveAlias: CommandPayload {
    /// The duration of a reservation, in milliseconds.
    package static let reservationMilliseconds: UInt64 = 60_000

    package var alias: RoomAlias
    package var roomID: RoomID
    package var creator: UserID
    /// Whether the room already exists, in which case the alias is assigned immediately.
    package var confirm: Bool
    package init(alias: RoomAlias, roomID: RoomID, creator: UserID, confirm: Bool) {
        self.alias = alias
        self.roomID = roomID
        self.creator = creator
        self.confirm = confirm
    }

    package static var kind: UInt8 { 40 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(alias)
        writer.string(roomID)
        writer.string(creator)
        writer.bool(confirm)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        alias = try reader.string()
        roomID = try reader.string()
        creator = try reader.string()
        confirm = try reader.bool()
    }

    package var scopes: [ByteString] { [ByteString(alias)] }

    package var account: ByteString? { ByteString(creator) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let known = try decider.rows.alias(alias),
            known.isConfirmed || known.expiresAt > context.now,
            known.roomID != roomID || known.isConfirmed
        {
            return .rejected(
                MatrixError(
                    confirm ? .unknown : .roomInUse,
                    "Room alias already taken. Choose another alias.",
                    status: confirm ? 409 : 400
                )
            )
        }
        if confirm {
            let fact = AliasConfirmed(alias: alias, roomID: roomID, creator: creator)
            return .append([.aliasConfirmed(fact)], .done)
        }
        let fact = AliasReserved(
            alias: alias,
            roomID: roomID,
            creator: creator,
            expiresAt: context.now.adding(milliseconds: Self.reservationMilliseconds)
        )
        return .append([.aliasReserved(fact)], .done)
    }
}
