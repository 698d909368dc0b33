package import Projections

extension StateKeys {
    func backupPlan(_ target: String) -> RowKey<BackupPlanRow> {
        RowKey(key(.backupPlan).last(target))
    }
    var backupPlans: RowPrefix<BackupPlanRow> { RowPrefix(key(.backupPlan)) }
}

extension StateReader {
    /// Returns all backup plans, sorted by target.
    package func backupPlans() throws -> [(target: String, plan: BackupPlan)] {
        var found: [(target: String, plan: BackupPlan)] = []
        try rows(keys.backupPlans) { key, row in
            if let target = key.last() { found.append((target, row.plan)) }
            return true
        }
        return found
    }
}
