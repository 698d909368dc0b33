import AuditLog
import BackupFormat
import Homeserver
import Platform
import Primitives

/// The state of the audit log during a restore. The audit log is always restored to its newest
/// entry, regardless of the restore point.
struct AuditRestoreState {
    var pending = PendingAuditEntries()
    /// Whether the cluster was restored after the restore point, so that the audit log comes from
    /// its last timeline.
    var isOfLaterTimeline = false
    /// The reason why the audit log is incomplete, if it is.
    var problem: String?
    private let begunAt = WallTime.now

    /// Returns whether the restore copies a fact of the audit partition from after the restore point.
    static func keeps(later fact: Fact) -> Bool {
        // A later Raft snapshot can have a newer row layout, or lack entries that return.
        switch fact {
        case .snapshotDue, .snapshotSealed: false
        default: true
        }
    }

    /// Returns the audit entries that record the restore itself.
    func entries(of restored: ClusterRestored, isRecovery: Bool, keysRevived: Int) -> [Fact] {
        var details = [
            AuditDetail("restore_point", utc(restored.restorePoint)),
            AuditDetail("timeline", String(restored.timeline)),
        ]
        if keysRevived > 0 { details.append(AuditDetail("keys_restored", String(keysRevived))) }
        if problem != nil { details.append(AuditDetail("audit_log", "incomplete")) }
        return [(begunAt, AuditEvent.Outcome.begun), (restored.at, .done)].map { time, outcome in
            let entry = AuditEntry(
                time: time,
                action: isRecovery ? "cluster.recover" : "cluster.restore",
                outcome: outcome.rawValue,
                details: details
            )
            return .auditEntryAdded(AuditEntryAdded(entry))
        }
    }
}
