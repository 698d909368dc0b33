package import MatrixModel
package import Primitives

/// Holds an alias for a room, or gives it to one that exists.
package struct ReserveAlias: CommandPayload {
    /// How long an alias is held for a room that is being created, in milliseconds.
    package static let reservationMilliseconds: UInt64 = 60_000

    package var alias: RoomAlias
    package var roomID: RoomID
    package var creator: UserID
    /// The room exists: the alias is its own from now on.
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
                    "Room alias already taken",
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
