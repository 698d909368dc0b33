package import MatrixModel
import MatrixRules
package import Primitives

/// Asks a room to let a deactivated user leave.
package struct DepartureAsked: PartitionMessage {
    package static var kind: UInt8 { 65 }
    package static var retention: Retention { .kept }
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

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        // The room's leader turns it into an event before it is recorded.
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Reception {
        guard var head = try decider.head(roomID, members: [userID]) else { return .replaced([]) }
        switch head.membership(of: userID) {
        case .leave, .ban: return .replaced([])
        case .join, .invite, .knock: break
        }
        let content = Array(#"{"membership":"leave"}"#.utf8)
        return try decider.changeMember(userID, keyID: userKeyID, to: content, in: &head, context)
    }
}
