package import Primitives

/// A fact that records that backups to a target were started or stopped.
package struct BackupPlanSet: FactPayload {
    package static var kind: UInt8 { 92 }
    package var restoreRule: RestoreRule { .stopBackups(self) }
    package var target: String
    /// The configuration, or nil to stop backups to the target.
    package var plan: BackupPlan?

    package init(target: String, plan: BackupPlan?) {
        self.target = target
        self.plan = plan
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(target)
        writer.bool(plan != nil)
        plan?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        target = try reader.string()
        plan = try reader.bool() ? try BackupPlan(from: &reader) : nil
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let plan {
            rows.put(rows.keys.backupPlan(target), BackupPlanRow(plan: plan))
        } else {
            rows.delete(rows.keys.backupPlan(target))
            for kind in DrillKind.allCases {
                rows.delete(rows.keys.backupDrill(kind, target))
                rows.delete(rows.keys.earlierDrills(kind, target))
            }
        }
    }
}
