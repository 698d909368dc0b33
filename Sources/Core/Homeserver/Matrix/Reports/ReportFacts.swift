package import MatrixModel
package import Primitives

/// A user reported a room, an event in it, or another user; the reason is sealed under their key.
package struct ContentReported: FactPayload {
    package static var kind: UInt8 { 21 }
    package static var retention: Retention { .passing }
    /// Or the ID of the user who was reported.
    package var roomID: ByteString
    /// Nil for the room or the user as a whole.
    package var eventID: EventID?
    package var userID: UserID
    package var reportedAt: WallTime
    /// Empty for none.
    package var sealedReason: [UInt8]

    package init(
        roomID: ByteString,
        eventID: EventID?,
        userID: UserID,
        reportedAt: WallTime,
        sealedReason: [UInt8]
    ) {
        self.roomID = roomID
        self.eventID = eventID
        self.userID = userID
        self.reportedAt = reportedAt
        self.sealedReason = sealedReason
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.stringOrEmpty(eventID)
        writer.string(userID)
        writer.varint(reportedAt)
        writer.blob(sealedReason)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        eventID = try reader.stringOrNil()
        userID = try reader.string()
        reportedAt = try reader.wallTime()
        sealedReason = Array(try reader.blob())
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.put(
            rows.keys.report(roomID, eventID, userID),
            ReportRow(index: place.index, reportedAt: reportedAt, sealedReason: sealedReason)
        )
    }
}

/// Somebody saw to a report.
package struct ReportClosed: FactPayload {
    package static var kind: UInt8 { 22 }
    package static var retention: Retention { .passing }
    package var roomID: ByteString
    package var eventID: EventID?
    package var userID: UserID

    package init(roomID: ByteString, eventID: EventID?, userID: UserID) {
        self.roomID = roomID
        self.eventID = eventID
        self.userID = userID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.stringOrEmpty(eventID)
        writer.string(userID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        eventID = try reader.stringOrNil()
        userID = try reader.string()
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.delete(rows.keys.report(roomID, eventID, userID))
    }
}
