import AuditLog
import Backups
import Homeserver
import Primitives
import Platform

/// What a restore knows of the record, which comes back up to its newest line whatever moment is chosen.
struct RestoredRecord {
    var owed = OwedLines()
    /// The cluster was restored since that moment: the record is that of the history that it had last.
    var isOfLaterHistory = false
    /// Why it is not all that it should be.
    var trouble: String?
    private let begunAt = WallTime.now

    /// The lines of the restore itself.
    func lines(of restored: ClusterRestored, isRecovery: Bool, keysRevived: Int) -> [Fact] {
        var details = [
            AuditDetail("restore_point", utc(restored.moment)),
            AuditDetail("timeline", String(restored.incarnation)),
        ]
        if keysRevived > 0 { details.append(AuditDetail("keys_restored", String(keysRevived))) }
        if trouble != nil { details.append(AuditDetail("audit_log", "incomplete")) }
        return [(begunAt, AuditAct.Outcome.begun), (restored.at, .done)].map { time, outcome in
            let line = AuditLine(
                time: time,
                action: isRecovery ? "cluster.recover" : "cluster.restore",
                outcome: outcome.rawValue,
                details: details
            )
            return .auditLineAdded(AuditLineAdded(line))
        }
    }
}
