package import MatrixModel
package import Primitives
import Projections

/// One item of account data, sealed; `roomID` is nil for global items.
package struct AccountDataSet: FactPayload {
    package static var kind: UInt8 { 37 }
    package static var retention: Retention { .passing }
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

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        let key = rows.keys.accountData(userID, roomID, type)
        let before = try rows[key]
        rows.put(key, SealedRow(index: place.index, sealed: sealed))
        if let before {
            rows.delete(rows.keys.accountDataLog(userID, before.index, roomID, type))
        }
        rows.put(rows.keys.accountDataLog(userID, place.index, roomID, type), .empty)
        let tallyKey = rows.keys.accountDataTally(userID)
        var tally = try rows[tallyKey] ?? AccountDataTallyRow()
        tally.replace(before?.sealed.count, with: sealed.count)
        rows.put(tallyKey, tally)
        let isWish = roomID == nil && Self.wishes.contains(type)
        rows.note(.user(userID: userID, isWish ? .wishes : .accountData))
    }

    private static let wishes: Set<ByteString> = ["m.push_rules", "m.ignored_user_list"]
}
