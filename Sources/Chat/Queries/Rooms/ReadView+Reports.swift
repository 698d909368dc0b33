package import Homeserver
package import MatrixModel
package import Primitives
import Projections
import Sync

/// An abuse report as shown to the administrator who handles it.
package struct ReportView: Sendable {
    /// The partition of the reported room or user.
    package let partition: PartitionID
    package let report: OpenReport
    /// The sender of the reported event, or nil if a whole room or a user was reported.
    package let sender: UserID?
    /// Nil if no reason was given or the reporting user was erased.
    package let reason: String?
}

extension ReadView {
    /// Returns the unresolved reports, oldest first.
    package func reports() throws(MatrixError) -> [ReportView] {
        try mappingErrors {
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

    /// Returns the number of unresolved reports, without decrypting them.
    package func reportCount() throws(MatrixError) -> Int {
        try mappingErrors { try served.reduce(0) { try $0 + reader($1).reports().count } }
    }

    /// Returns the IDs of the files in the events that have an open report by another user.
    package func mediaIDs(reportedByOthersThan user: UserID) throws(MatrixError) -> Set<ByteString>
    {
        try mappingErrors {
            var found: Set<ByteString> = []
            for partition in served {
                for report in try reader(partition).reports() where report.userID != user {
                    guard let eventID = report.eventID,
                        let event = try rows(of: RoomID(trusted: report.roomID.raw))?.event(eventID)
                    else { continue }
                    found.formUnion(mediaIDs(in: event.members))
                }
            }
            return found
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
        let reason = try decryptor.decrypt(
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
