import MatrixModel
package import Primitives

extension SetBackupPlan {
    /// The maximum number of targets. Each target is written separately.
    package static let targetsMax = 8
    package static let targetBytesMax = 1_024

    package var scopes: [ByteString] { ["backups"] }
    package var isAllowedOnLowDisk: Bool { plan == nil }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard (1...Self.targetBytesMax).contains(target.utf8.count) else {
            return .rejected(
                .invalidParam("A backup target must be 1 to \(Self.targetBytesMax) characters long")
            )
        }
        let plans = try decider.rows.backupPlans()
        // Another command has started a backup to the same storage since this one checked it.
        for known in plans where known.plan.id == plan?.id {
            guard known.target == target, known.plan.recipient == plan?.recipient else {
                return .rejected(.changedMeanwhile)
            }
        }
        let others = plans.filter { $0.target != target }
        guard plan == nil || others.count < Self.targetsMax else {
            return .rejected(
                .limitReached(
                    "The limit of \(Self.targetsMax) backup targets has been reached. Stop the backup to one target first."
                )
            )
        }
        return .append([.backupPlanSet(BackupPlanSet(target: target, plan: plan))], .done)
    }
}
