import MatrixModel
package import Primitives
import Projections

/// A message that passes a membership from a name's hash partition on to its regional account.
///
/// A later membership can overtake the message on the direct route from the room.
package struct MembershipForwarded: PartitionMessage {
    package static var kind: UInt8 { 220 }
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .reconciled }
    package var change: MembershipChanged
    /// The log time of the hash partition when it forwarded the membership.
    package var time: WallTime

    package init(_ change: MembershipChanged, at time: WallTime) {
        (self.change, self.time) = (change, time)
    }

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

    package func encode(into writer: inout ByteWriter) {
        writer.varint(time)
        change.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        time = try reader.wallTime()
        change = try MembershipChanged(from: &reader)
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
