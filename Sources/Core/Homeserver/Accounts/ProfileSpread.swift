import Encryption
package import MatrixModel
import MatrixRules
package import Primitives

/// Asks a room to show a member's new profile: becomes a member event there.
package struct ProfileSpread: PartitionMessage {
    package static var kind: UInt8 { 64 }
    package static var retention: Retention { .kept }
    package var userID: UserID
    package var roomID: RoomID
    package var sealedProfile: [UInt8]
    package var userKeyID: UInt64

    package init(userID: UserID, roomID: RoomID, sealedProfile: [UInt8], userKeyID: UInt64) {
        self.userID = userID
        self.roomID = roomID
        self.sealedProfile = sealedProfile
        self.userKeyID = userKeyID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(roomID)
        writer.blob(sealedProfile)
        writer.varint(userKeyID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        roomID = try reader.string()
        sealedProfile = Array(try reader.blob())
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
        guard var head = try decider.head(roomID, members: [userID]),
            head.membership(of: userID) == .join
        else { return .replaced([]) }
        let key: UserKey
        switch decider.userKey(userKeyID) {
        case .destroyed, .lost: return .replaced([])
        case .absent: return .parked
        case .found(let found): key = found
        }
        let profile = try Profile(ItemSealer.open(sealedProfile, for: .profile(userID), with: key))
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
