package import MatrixModel
package import Primitives

/// A command that deletes a report after an administrator has handled it.
package struct CloseReport: CommandPayload {
    package var roomID: ByteString
    package var eventID: EventID?
    package var userID: UserID
    /// The log index of the report that was reviewed. A newer report that replaced it is not
    /// closed.
    package var index: LogIndex
    package init(roomID: ByteString, eventID: EventID?, userID: UserID, index: LogIndex) {
        self.roomID = roomID
        self.eventID = eventID
        self.userID = userID
        self.index = index
    }

    package init(_ report: OpenReport) {
        self.init(
            roomID: report.roomID,
            eventID: report.eventID,
            userID: report.userID,
            index: report.row.index
        )
    }

    package static var kind: UInt8 { 5 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.stringOrEmpty(eventID)
        writer.string(userID)
        writer.u64(index.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        eventID = try reader.stringOrNil()
        userID = try reader.string()
        index = LogIndex(try reader.u64())
    }

    package var scopes: [ByteString] { ["reports of \(roomID)"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try decider.rows.report(roomID, eventID, userID)?.index == index else {
            return .rejected(.notFound("Report not found"))
        }
        let fact = ReportClosed(roomID: roomID, eventID: eventID, userID: userID)
        return .append([.reportClosed(fact)], .done)
    }
}
