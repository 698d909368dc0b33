import Homeserver
import MatrixModel
import MessageLog
import Primitives
import Raft

/// Tracks the cluster's feature level, which limits what the replicas may propose.
extension ReplicaScheduler {
    /// Adopts the level that the local control partition records. Nothing is read once the cluster
    /// has reached the highest level of this release.
    mutating func readFeatureLevel() throws {
        guard featureLevel < settings.release.levels.upperBound,
            let stored = try with(.control, { try $0.decider.rows.featureLevel() })
        else { return }
        raiseFeatureLevel(to: stored)
    }

    mutating func raiseFeatureLevel(to level: FeatureLevel) {
        guard level > featureLevel else { return }
        featureLevel = level
        for id in partitions { with(id) { $0.featureLevel = level } }
    }
}

extension PartitionReplica {
    /// Throws if Raft cannot read an entry because of its format. Such an entry
    /// is intact, so a repair would not help.
    func checkFormat(ofUnreadable index: LogIndex) throws(LogError) {
        do throws(LogError) { _ = try raft.reader.log.record(at: index) } catch {
            if case .unsupported = error { throw error }
        }
    }
}

extension MatrixError {
    /// The request needs a feature level that the cluster has not reached.
    static func needsFinalization(_ required: FeatureLevel, at level: FeatureLevel) -> MatrixError {
        MatrixError(
            .unrecognized,
            "This request needs feature level \(required), but the cluster is at level \(level). "
                + "An administrator must upgrade all nodes and run `warbler cluster finalize`.",
            status: 400
        )
    }
}
