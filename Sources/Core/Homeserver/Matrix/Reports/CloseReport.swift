import MatrixModel
package import Primitives

extension CloseReport {
    package init(_ report: OpenReport) {
        self.init(
            roomID: report.roomID,
            eventID: report.eventID,
            userID: report.userID,
            index: report.row.index
        )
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
