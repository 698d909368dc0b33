import MatrixModel
package import Primitives
import Projections

/// A command that starts or stops continuous backup to a target. Stopping does not delete the data
/// in the target.
package struct SetBackupPlan: CommandPayload {
    /// The maximum number of targets. Each target is written separately.
    package static let targetsMax = 8
    package static let targetBytesMax = 1_024

    package var target: String
    /// The configuration, or nil to stop backups to the target.
    package var plan: BackupPlan?

    package init(target: String, plan: BackupPlan?) {
        self.target = target
        self.plan = plan
    }

    package static var kind: UInt8 { 73 }

    package func encode(into writer: inout ByteWriter) {
        BackupPlanSet(target: target, plan: plan).encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let fact = try BackupPlanSet(from: &reader)
        self.init(target: fact.target, plan: fact.plan)
    }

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
