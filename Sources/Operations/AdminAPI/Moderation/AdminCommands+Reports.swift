import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The commands that list and close abuse reports.
extension AdminCommands {
    private func openReports() throws(AdminFailure) -> [ReportView] {
        try waiting { [gateway] in
            try await gateway.reading.latestOfAll(.confirmedIfReachable).reports()
        }
    }

    /// Returns the ID of a report. For example, `7-1042` is the report created by log entry 1042 of
    /// partition 7.
    private func name(_ one: ReportView) -> String {
        "\(one.partition.raw)-\(one.report.row.index.raw)"
    }

    func listReports() throws(AdminFailure) -> ReportListResponse {
        let reports = try openReports().map { one -> AbuseReportSummary in
            let report = one.report
            var summary = AbuseReportSummary(
                id: name(one),
                reportedAt: Int64(report.row.reportedAt.milliseconds),
                reportedBy: report.userID.raw
            )
            summary.userID = report.isOfUser ? report.roomID.raw : nil
            summary.roomID = report.isOfUser ? nil : report.roomID.raw
            summary.eventID = report.eventID?.raw
            summary.sender = one.sender?.raw
            summary.reason = one.reason
            return summary
        }
        return ReportListResponse(reports: reports)
    }

    func closeReport(_ request: IDRequest) throws(AdminFailure) -> IDResponse {
        let id = request.id
        guard let one = try openReports().first(where: { name($0) == id }) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: """
                    There is no open report \(id). Run `warbler report list` to see the open reports.
                    """
            )
        }
        _ = try submit(.closeReport(CloseReport(one.report)), to: one.partition)
        return IDResponse(id: id)
    }
}
