package import MatrixModel
package import Primitives

/// A fact that records a report about a room, an event or a user. The reason is encrypted with the
/// reporter's key.
package struct ContentReported: FactPayload {
    package static var kind: UInt8 { 21 }
    package var restoreRule: RestoreRule { .undo }
    /// The ID of the reported room or user.
    package var roomID: ByteString
    /// The reported event, or nil if the report is about the whole room or user.
    package var eventID: EventID?
    package var userID: UserID
    package var reportedAt: WallTime
    /// The encrypted reason, or empty if there is none.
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

    package var encryptedItems: [[UInt8]] { [sealedReason] }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(
            rows.keys.report(roomID, eventID, userID),
            ReportRow(index: place.index, reportedAt: reportedAt, sealedReason: sealedReason)
        )
    }
}

/// A fact that records that a report was handled.
package struct ReportClosed: FactPayload {
    package static var kind: UInt8 { 22 }
    package var restoreRule: RestoreRule { .undo }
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

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.delete(rows.keys.report(roomID, eventID, userID))
    }
}
