package import MatrixModel
package import Primitives
import Projections

/// A fact that sets one encrypted item of account data. `roomID` is nil for global items.
package struct AccountDataSet: FactPayload {
    package static var kind: UInt8 { 37 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var roomID: RoomID?
    package var type: ByteString
    package var sealed: [UInt8]

    package init(userID: UserID, roomID: RoomID?, type: ByteString, sealed: [UInt8]) {
        self.userID = userID
        self.roomID = roomID
        self.type = type
        self.sealed = sealed
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.stringOrEmpty(roomID)
        writer.string(type)
        writer.blob(sealed)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        roomID = try reader.stringOrNil()
        type = try reader.string()
        sealed = Array(try reader.blob())
    }

    package var encryptedItems: [[UInt8]] { [sealed] }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        let key = rows.keys.accountData(userID, roomID, type)
        let before = try rows[key]
        rows.put(key, EncryptedRow(index: place.index, ciphertext: sealed))
        if let before {
            rows.delete(rows.keys.accountDataLog(userID, before.index, roomID, type))
        }
        rows.put(rows.keys.accountDataLog(userID, place.index, roomID, type), .empty)
        let usageKey = rows.keys.accountDataUsage(userID)
        var usage = try rows[usageKey] ?? AccountDataUsageRow()
        usage.replace(before?.ciphertext.count, with: sealed.count)
        rows.put(usageKey, usage)
        let affectsNotifications = roomID == nil && Self.notificationTypes.contains(type)
        rows.notify(.user(userID: userID, affectsNotifications ? .pushSettings : .accountData))
    }

    private static let notificationTypes: Set<ByteString> = [
        "m.push_rules", "m.ignored_user_list", "m.invite_permission_config",
    ]
}
