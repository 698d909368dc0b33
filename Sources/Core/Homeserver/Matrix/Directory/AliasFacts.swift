import MatrixModel
package import Primitives
import Projections

extension AliasReserved {
    package var restoreRule: RestoreRule { .undo }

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

extension AliasConfirmed {
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .lost }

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

extension AliasRemoved {
    package var restoreRule: RestoreRule { .undo }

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
