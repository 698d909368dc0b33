import AdminDefinitions
import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The commands that list and close abuse reports.
extension AdminCommands {
    private func openReports() throws(AdminFailure) -> [ReportView] {
        try waiting { [gateway] in try await gateway.reading.latestOfAll().reports() }
    }

    /// Returns the ID of a report. For example, `7-1042` is the report created by log entry 1042 of
    /// partition 7.
    private func name(_ one: ReportView) -> String {
        "\(one.partition.raw)-\(one.report.row.index.raw)"
    }

    func listReports() throws(AdminFailure) -> AdminValue {
        let reports = try openReports().map { one -> AdminValue in
            let report = one.report
            return [
                "id": .string(name(one)),
                "reported_at": .integer(Int64(report.row.reportedAt.milliseconds)),
                "reported_by": .string(report.userID.raw),
                "user_id": report.isOfUser ? .string(report.roomID.raw) : .null,
                "room_id": report.isOfUser ? .null : .string(report.roomID.raw),
                "event_id": report.eventID.map { .string($0.raw) } ?? .null,
                "sender": one.sender.map { .string($0.raw) } ?? .null,
                "reason": one.reason.map { .string($0) } ?? .null,
            ]
        }
        return ["reports": .array(reports)]
    }

    func closeReport(_ request: IDRequest) throws(AdminFailure) -> AdminValue {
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
        return ["id": .string(id)]
    }
}
