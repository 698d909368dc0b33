package import Primitives

/// A user reported a room, an event in it, or another user; the reason is sealed under their key.
package struct ContentReported: FactPayload {
    package static var kind: UInt8 { 21 }
    package static var retention: Retention { .passing }
    /// Or the ID of the user who was reported.
    package var roomID: String
    /// Empty for the room or the user as a whole.
    package var eventID: String
    package var userID: String
    /// Milliseconds since 1970.
    package var reportedAt: UInt64
    /// Empty for none.
    package var sealedReason: [UInt8]

    package init(
        roomID: String,
        eventID: String,
        userID: String,
        reportedAt: UInt64,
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
        writer.string(eventID)
        writer.string(userID)
        writer.varint(reportedAt)
        writer.blob(sealedReason)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        eventID = try reader.string()
        userID = try reader.string()
        reportedAt = try reader.varint()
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
    package var roomID: String
    package var eventID: String
    package var userID: String

    package init(roomID: String, eventID: String, userID: String) {
        self.roomID = roomID
        self.eventID = eventID
        self.userID = userID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.string(eventID)
        writer.string(userID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        eventID = try reader.string()
        userID = try reader.string()
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.delete(rows.keys.report(roomID, eventID, userID))
    }
}
