import Encryption
package import MatrixModel
import MatrixRules
package import Primitives

/// A message that asks a room's partition to send a member event with the user's new profile.
package struct ProfileUpdateRequested: PartitionMessage {
    package static var kind: UInt8 { 64 }
    package static var retention: Retention { .permanent }
    package var userID: UserID
    package var roomID: RoomID
    package var encryptedProfile: [UInt8]
    package var userKeyID: UInt64

    package init(userID: UserID, roomID: RoomID, encryptedProfile: [UInt8], userKeyID: UInt64) {
        self.userID = userID
        self.roomID = roomID
        self.encryptedProfile = encryptedProfile
        self.userKeyID = userKeyID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(roomID)
        writer.blob(encryptedProfile)
        writer.varint(userKeyID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        roomID = try reader.string()
        encryptedProfile = Array(try reader.blob())
        userKeyID = try reader.varint()
    }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        // There is nothing to apply, because the room's leader converts the message into an event
        // before appending it.
    }

    package var scopes: [ByteString] { [] }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        guard var head = try decider.head(roomID, members: [userID]),
            head.membership(of: userID) == .join
        else { return .replaced([]) }
        let key: UserKey
        switch decider.userKey(userKeyID) {
        case .destroyed, .lost: return .replaced([])
        case .absent: return .parked
        case .found(let found): key = found
        }
        let profile = try Profile(
            ItemSealer.open(encryptedProfile, for: .profile(userID), with: key)
        )
        var content = JSONWriter()
        content.beginObject()
        profile.write(into: &content)
        content.member("membership", "join")
        content.endObject()
        return try decider.changeMember(
            userID,
            keyID: userKeyID,
            to: content.finish(),
            in: &head,
            context
        )
    }
}
