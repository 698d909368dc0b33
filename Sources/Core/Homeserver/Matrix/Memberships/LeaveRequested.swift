package import MatrixModel
import MatrixRules
package import Primitives

/// A message that asks a room to make a deactivated user leave.
package struct LeaveRequested: PartitionMessage {
    package static var kind: UInt8 { 65 }
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .reconciled }
    package var userID: UserID
    package var roomID: RoomID
    package var userKeyID: UInt64

    package init(userID: UserID, roomID: RoomID, userKeyID: UInt64) {
        self.userID = userID
        self.roomID = roomID
        self.userKeyID = userKeyID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(roomID)
        writer.varint(userKeyID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        roomID = try reader.string()
        userKeyID = try reader.varint()
    }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        // There is nothing to apply, because the room's leader replaces this message with an event.
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        guard var head = try decider.head(roomID, members: [userID]) else { return .replaced([]) }
        switch head.membership(of: userID) {
        case .leave, .ban: return .replaced([])
        case .join, .invite, .knock: break
        }
        let content = Array(#"{"membership":"leave"}"#.utf8)
        return try decider.changeMember(userID, keyID: userKeyID, to: content, in: &head, context)
    }
}
