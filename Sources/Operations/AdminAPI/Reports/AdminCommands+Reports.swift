import Accounts
import AdminProtocol
import AuditLog
import Commands
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The commands that list and handle abuse reports.
extension AdminCommands {
    private func openReports() throws -> [ReportView] {
        try waiting { [gateway] in
            try await gateway.reading.latestOfAll(.confirmedIfReachable).reports()
        }
    }

    /// Returns the ID of a report. For example, `7-1042` is the report created by log entry 1042 of
    /// partition 7.
    private func name(_ one: ReportView) -> String {
        "\(one.partition.raw)-\(one.report.row.index.raw)"
    }

    func listReports() throws -> ReportListResponse {
        let (open, view) = (try openReports(), gateway.reading.localView())
        let reports = open.map { one -> AbuseReportSummary in
            let report = one.report
            var summary = AbuseReportSummary(
                id: name(one),
                reportedAt: Int64(report.row.reportedAt.milliseconds),
                reportedBy: report.userID.raw
            )
            summary.userID = report.isOfUser ? report.roomID.raw : nil
            summary.roomID = report.isOfUser ? nil : report.roomID.raw
            summary.roomName = summary.roomID.flatMap { view.title(of: RoomID(trusted: $0)) }
            summary.eventID = report.eventID?.raw
            summary.sender = one.sender?.raw
            summary.reason = one.reason
            return summary
        }
        return ReportListResponse(reports: reports)
    }

    func closeReport(_ request: IDRequest) throws -> IDResponse {
        let open = try openReport(request.id)
        _ = try submit(.closeReport(CloseReport(open.report)), to: open.partition)
        return IDResponse(id: request.id)
    }

    /// Redacts a reported event and closes the report. This works in direct chats too, because one
    /// of their members has asked for it.
    func redactReportedEvent(_ request: IDRequest) throws -> IDResponse {
        let (roomID, eventID) = try reportedEvent(request.id)
        try waiting {
            var event = AuditScope.event
            event?.personal += [AuditDetail("room", roomID.raw), AuditDetail("event", eventID.raw)]
            try await AuditScope.recording(event) {
                try await roomAdministration.apply(.redact(eventID), to: roomID)
            }
        }
        return try closeReport(request)
    }

    func reportedEvent(_ id: String) throws -> (RoomID, EventID) {
        let report = try openReport(id).report
        guard let eventID = report.eventID else {
            throw AdminFailure.badArgument(
                "This report names no event. Run `warbler report close` instead."
            )
        }
        return (RoomID(trusted: report.roomID.raw), eventID)
    }

    private func openReport(_ id: String) throws -> ReportView {
        guard let one = try openReports().first(where: { name($0) == id }) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: """
                    There is no open report \(id). Run `warbler report list` to see the open reports.
                    """
            )
        }
        return one
    }
}
