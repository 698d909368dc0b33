extension BackupPlanSet {
    package var restoreRule: RestoreRule { .stopBackups(self) }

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
