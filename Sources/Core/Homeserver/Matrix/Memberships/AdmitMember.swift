package import MatrixModel
import MatrixRules
package import Primitives
import Projections

/// A command that sends an invitation or a join under a condition that the Matrix rules lack.
package struct AdmitMember: CommandPayload {
    /// The condition of a membership.
    package enum Condition: Hashable, Sendable {
        /// The invitation must not give the room a third member.
        case directChat
        /// The join lasts only while a group that is linked to this other room contains the user.
        case groupOf(RoomID)
    }

    package static var kind: UInt8 { 205 }
    package var send: SendEvent
    package var condition: Condition

    package init(_ send: SendEvent, on condition: Condition) {
        self.send = send
        self.condition = condition
    }

    package var scopes: [ByteString] { [LinkedMemberRow.scope(of: send.roomID)] }
    package var largestContent: Int { send.largestContent }
    package var account: ByteString? { send.account }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(SendEvent.version)
        send.encode(into: &writer)
        switch condition {
        case .directChat: writer.u8(1)
        case .groupOf(let source):
            writer.u8(2)
            writer.string(source)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.u8()
        send = try SendEvent.read(version, from: &reader)
        switch try reader.u8() {
        case 1: condition = .directChat
        case 2: condition = .groupOf(try reader.string())
        case let number: throw .unknownKind(UInt64(number))
        }
    }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let (roomID, user) = (send.roomID, UserID(trusted: send.draft.stateKey?.raw ?? ""))
        guard let head = try decider.head(roomID, members: [user]),
            head.membership(of: user) != .join, head.membership(of: user) != .invite
        else { return try send.decide(in: &decider, context) }
        switch condition {
        case .directChat:
            guard head.counts.joined + head.counts.invited < 2 else {
                return .rejected(
                    .forbidden("Only administrators can open a direct chat to more users.")
                )
            }
            return try send.decide(in: &decider, context)
        case .groupOf(let source):
            let rows = decider.rows
            var row =
                try rows.linkedMember(user, of: roomID)
                ?? LinkedMemberRow(powerLevel: 0, isManaged: true)
            (row.source, row.isManaged, row.isJoined) = (source, true, true)
            // The revision stays, so that repeated joins cannot delay the removals of other users.
            let revision = try rows.counter(rows.keys.linkedRoom(roomID))
            let record = LinkedMemberSet(roomID: roomID, revision: revision, userID: user, row: row)
            let decision = try send.decide(in: &decider, context)
            guard case .append(let facts, let result) = decision else { return decision }
            return .append(facts + [.linkedMemberSet(record)], result)
        }
    }
}
