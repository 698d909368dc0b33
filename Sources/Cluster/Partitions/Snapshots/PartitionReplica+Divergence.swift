import Encryption
import Homeserver
import Primitives
import Raft

/// Handles a Raft snapshot whose digest differs from that of another replica.
///
/// A replica that differs from the majority is replaced like one that has lost its log. Its
/// successor has a new ID, so no replica ever forgets a vote or an acknowledged entry.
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

    /// Acts on a written snapshot whose digest is not the sealed one.
    ///
    /// - Throws: `Divergence` if the replica must be replaced.
    mutating func resolveDivergence(_ peers: PeerTracker, _ output: inout SchedulerOutput) throws {
        guard let attempt = snapshotting.attempt, let sealed = attempt.sealedDigest,
            let own = snapshotting.summary, attempt.isWritten, own.digest != sealed
        else { return }
        // A restore or an accepted loss can change the entries before an old snapshot. A new
        // snapshot shows whether the replicas really differ.
        guard attempt.index > max(lastIndexAtOpening, catchUpTarget) else {
            return snapshotting.abandon()
        }
        guard attempt.hasSeveralVoters, hasSeveralVoters else {
            return snapshotting.fail(.diverged, retryAt: .max)
        }
        snapshotting.problem = .diverged
        // Only a quorum can add the successor, and it could never get this replica's vote again.
        guard hasQuorumOfOthers(peers) else { return }
        let found = divergence(own, from: .majority, sealed)
        output.divergences.append(found)
        // Caches, such as the one for sessions, must not serve what they read from these rows.
        output.applied.append(
            AppliedChanges(partition: id, applied: visible, changes: [.partitionReplaced(id)])
        )
        throw found
    }

    private func hasQuorumOfOthers(_ peers: PeerTracker) -> Bool {
        let members = raft.configuration
        let quorum = JointQuorum(incoming: members.voters, outgoing: members.outgoingVoters)
        let outcome = quorum.outcome { voter in
            let heartbeats = peers.isLive(voter.node) ? peers.lastHeartbeats[voter.node] ?? [] : []
            return heartbeats.contains {
                $0.partition == id && $0.replica == voter && $0.state != .gone
            }
        }
        return outcome == .won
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
