import MatrixModel
package import Primitives

extension ReserveAlias {
    /// The duration of a reservation, in milliseconds.
    package static let reservationMilliseconds: UInt64 = 60_000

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
