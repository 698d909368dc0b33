package import Homeserver
import MatrixModel
import MultiRaft
import Primitives
import Projections

/// The queries of the reconciliation that follows the recovery of a region.
extension ReadService {
    /// Returns the number of the recovery that awaits its reconciliation according to the local
    /// replica, or nil if there is none.
    package func recoveryToReconcile() throws -> UInt64? {
        try view().reader(.control).regionRecovery().flatMap {
            $0.phase == .reconciling ? $0.number : nil
        }
    }

    /// Runs the read barrier that must precede a plan, and passes its failure to `done`.
    package func prepareReconciliation(_ done: @escaping @Sendable ((any Error)?) -> Void) {
        barrier(map.groups) { done($0) }
    }

    /// Returns the stages of a new `ReconciliationPlan`.
    package func reconciliationStages(of recovery: UInt64) throws -> [[ReconciliationPlan.Step]] {
        let view = view()
        let source = ReconciliationPlan.Source(
            directory,
            server: ServerName(trusted: settings.serverName),
            reader: view.reader,
            key: { view.decryptor.key($0) }
        )
        return try ReconciliationPlan(recovery: recovery, source).stages
    }
}
