import MatrixModel
package import Primitives

extension MembershipForwarded {
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .reconciled }

    init(_ row: MembershipRow, of user: UserID, in room: RoomID, at time: WallTime) {
        self.time = time
        change = MembershipChanged(
            userID: user,
            roomID: room,
            membership: row.membership,
            eventID: row.eventID,
            sender: row.sender,
            roomPartition: row.roomPartition.raw,
            position: row.position.raw,
            strippedState: row.strippedState,
            isDirect: row.isDirect
        )
    }

    /// Deletes the hash partition's row. The receiver appends `change` instead of this fact.
    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.delete(rows.keys.membership(change.userID, change.roomID))
    }

    package var scopes: [ByteString] { [MembershipRow.scope(of: change.userID)] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        // The membership may be lost. The reconciliation has sent the room's current one instead.
        if let restart = try decider.rows.restarts().last, time <= restart.time {
            return .replaced([])
        }
        if let known = try decider.rows.membership(change.userID, change.roomID),
            known.position.raw >= change.position
        {
            return .replaced([])
        }
        let disposition = try change.receive(in: &decider, context)
        guard case .recorded = disposition else { return disposition }
        return .replaced([.membershipChanged(change)])
    }
}
