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
    /// The converter of the Raft snapshot, if the restore point precedes its feature level. The
    /// audit partition then gets a new Raft log with the same audit entries.
    var converter: AuditSnapshotConverter?
    private let begunAt = WallTime.now

    /// Returns whether the restore copies the next fact of the audit partition.
    ///
    /// - Parameter isLater: Whether the fact was written after the restore point.
    /// - Parameter level: The restored feature level.
    func keeps(_ fact: Fact, isLater: Bool, at level: FeatureLevel) -> Bool {
        if isLater {
            // A later Raft snapshot can have a newer row layout, or lack entries that return.
            if case .snapshotDue = fact { return false }
            if case .snapshotSealed = fact { return false }
            if case .auditEntriesExpired = fact { return fact.requiredLevel <= level }
        }
        if case .keepAuditLog = fact.restoreRule { return true }
        return converter == nil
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
