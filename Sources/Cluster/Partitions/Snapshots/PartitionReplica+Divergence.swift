import Encryption
import Primitives
import Raft

/// Handles a Raft snapshot whose digest differs from that of another replica.
extension PartitionReplica {
    /// Whether a seal needs the agreement of several replicas. A single voter seals its own digest.
    var hasSeveralVoters: Bool { raft.configuration.voters.count > 1 }

    /// Outputs evidence, once per snapshot, if another node reports a different digest.
    mutating func compareDigest(with reports: [SnapshotReport], _ output: inout SchedulerOutput) {
        guard let own = snapshotting.summary, !own.isReported else { return }
        for report in reports {
            guard let other = report.replicas[id], other.index == own.index,
                case .written(let digest, _) = other.progress, digest != own.digest
            else { continue }
            snapshotting.summary?.isReported = true
            return output.divergences.append(divergence(own, from: .node(report.from), digest))
        }
    }

    /// Acts on a written snapshot whose digest is not the sealed one. Returns the evidence if the
    /// replica must be replaced.
    mutating func divergenceFromSeal() -> Divergence? {
        guard let attempt = snapshotting.attempt, let sealed = attempt.sealedDigest,
            let own = snapshotting.summary, attempt.isWritten, own.digest != sealed
        else { return nil }
        // A restore or an accepted loss can change the entries before an old snapshot. A new
        // snapshot shows whether the replicas really differ.
        guard attempt.index > max(lastIndexAtOpening, catchUpTarget) else {
            snapshotting.abandon()
            return nil
        }
        guard attempt.hasSeveralVoters, hasSeveralVoters else {
            snapshotting.fail(.diverged, retryAt: .max)
            return nil
        }
        snapshotting.problem = .diverged
        return divergence(own, from: .majority, sealed)
    }

    private func divergence(
        _ own: SnapshotTaking.Summary,
        from counterpart: Divergence.Counterpart,
        _ otherDigest: Digest
    ) -> Divergence {
        Divergence(
            partition: id,
            index: own.index,
            digest: own.digest,
            tables: own.tables,
            counterpart: counterpart,
            otherDigest: otherDigest
        )
    }
}
