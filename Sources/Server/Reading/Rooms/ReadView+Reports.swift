package import Homeserver
import Keyspace
package import MatrixModel
package import Primitives
import Projections

/// A report as the person who sees to it reads it.
package struct ReportView: Sendable {
    /// Of the room or the user that was reported.
    package let partition: PartitionID
    package let report: OpenReport
    /// Who sent the event that was reported; nil for a room or a user as a whole.
    package let sender: UserID?
    /// Nil for none, and for one that was erased with the user who gave it.
    package let reason: String?
}

extension ReadView {
    /// What users reported and nobody has seen to yet, the oldest first.
    package func reports() throws(MatrixError) -> [ReportView] {
        try answering {
            var found: [ReportView] = []
            for partition in served {
                for report in try reader(partition).reports() {
                    found.append(try view(report, in: partition))
                }
            }
            return found.sorted {
                ($0.report.row.reportedAt, $0.report.row.index)
                    < ($1.report.row.reportedAt, $1.report.row.index)
            }
        }
    }

    private func view(_ report: OpenReport, in partition: PartitionID) throws -> ReportView {
        let rows = reader(partition)
        let event = try report.eventID.flatMap { eventID in
            // A report that names an event always names its room.
            try rows.room(RoomID(trusted: report.roomID.raw)).flatMap {
                try rows.event(eventID, in: $0)?.event
            }
        }
        let reason = try opener.open(
            report.row.sealedReason,
            for: .report(report.userID, report.roomID, report.eventID)
        )
        return ReportView(
            partition: partition,
            report: report,
            sender: event?.sender,
            reason: reason.map { String(decoding: $0, as: UTF8.self) }
        )
    }
}
