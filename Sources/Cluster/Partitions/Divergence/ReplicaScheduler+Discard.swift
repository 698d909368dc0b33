import Homeserver
package import Primitives
import Raft

/// One replica's state for discarding itself, and for staying while another replica is discarded.
///
/// Two replicas can be wrong about different entries, and each can then have a quorum against it.
/// If both were discarded, no quorum could add their successors. A replica therefore needs the
/// consent of a quorum, whose members promise to stay for longer than their consent is valid.
struct Discarding: Sendable {
    /// The time after a request for which the consent to it is valid (2 s).
    static let consentTicks: UInt64 = 20
    /// The time for which a replica stays after it has consented (5 s).
    static let promiseTicks: UInt64 = 50

    /// The evidence that this replica differs from the majority.
    var verdict: Divergence?
    /// Whether the replica still votes although the node no longer serves its rows.
    var isWithheld = false
    /// The tick of the last request to which each node has consented.
    var consents: [NodeID: UInt64] = [:]
    var staysUntilTick: UInt64 = 0
}

/// Discards a replica that differs from the majority.
///
/// The replica is replaced like one that has lost its log. Its successor has a new ID, so no replica
/// ever forgets a vote or an acknowledged entry.
extension ReplicaScheduler {
    /// Records when a node's current process started, by the clock of that node.
    package mutating func recordStart(of node: NodeID, at time: WallTime) {
        peerTracker.starts[node] = time
    }

    /// Drops the keys that the deciders have read from a replaced replica of the key partition.
    package mutating func forgetKeys() {
        for id in partitions { with(id) { $0.decider.forgetKeys() } }
    }

    /// Returns whether a replica waits to be discarded. Its node must not receive leaderships.
    mutating func withholdsReplica() -> Bool {
        partitions.contains { with($0) { $0.discarding.isWithheld } == true }
    }

    /// Discards a replica if the other voters can replace it. Call this again until they can.
    ///
    /// - Returns: The request to send if only the consent of the other voters is missing.
    @discardableResult
    mutating func discard(
        _ found: Divergence,
        needsConsent: Bool,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws -> RowHashReport.Discard? {
        let (id, peers, tick) = (found.partition, peerTracker, tick)
        let lease = try with(.control) { try $0.decider.rows.stopLease() } ?? nil
        let holder = lease.flatMap {
            $0.isHeld(at: reading.wallTime, lastStart: peers.starts[$0.node]) ? $0.node : nil
        }
        func isRunning(_ voter: ReplicaID) -> Bool {
            peers.isLive(voter.node)
                && peers.lastHeartbeats[voter.node, default: []].contains {
                    $0.partition == id && $0.replica == voter && $0.state != .gone
                }
        }
        func stays(_ voter: ReplicaID) -> Bool {
            isRunning(voter) && voter.node != holder && !peers.stopping.contains(voter.node)
        }
        touch(id)
        return try with(id) { replica -> RowHashReport.Discard? in
            // Only a quorum can add the successor, and it could never get this replica's vote again.
            guard replica.hasQuorumOfOthers(where: stays) else {
                if holder != nil || replica.discarding.isWithheld {
                    replica.withhold(found, &output)
                    // A leader would decide from the wrong rows.
                    _ = replica.transferLeadership { $0 != holder && peers.isStaying($0) }
                }
                return nil
            }
            guard tick >= replica.discarding.staysUntilTick else { return nil }
            let consenting = replica.discarding.consents.filter {
                tick - $0.value < Discarding.consentTicks
            }
            guard
                !needsConsent
                    || replica.hasQuorumOfOthers(where: { stays($0) && consenting[$0.node] != nil })
            else {
                return RowHashReport.Discard(partition: id, replica: replica.raft.id, tick: tick)
            }
            output.divergences.append(found)
            replica.invalidateCaches(&output)
            throw found
        } ?? nil
    }
}

extension PartitionReplica {
    /// Returns whether the other voters that satisfy a condition form a quorum.
    func hasQuorumOfOthers(where isCounted: (ReplicaID) -> Bool) -> Bool {
        let members = raft.configuration
        let quorum = JointQuorum(incoming: members.voters, outgoing: members.outgoingVoters)
        return quorum.outcome { $0 != raft.id && isCounted($0) } == .won
    }

    /// Returns whether this replica stays while another one is discarded. Of two replicas that ask
    /// at the same time, the one with the lower ID is discarded first.
    mutating func consent(to request: RowHashReport.Discard, _ tick: UInt64) -> Bool {
        let isAsking = discarding.verdict != nil && tick >= discarding.staysUntilTick
        guard !isAsking || request.replica < raft.id else { return false }
        discarding.staysUntilTick = tick + Discarding.promiseTicks
        return true
    }

    /// Stops serving the rows, which makes the node unready. The replica keeps its vote.
    fileprivate mutating func withhold(_ found: Divergence, _ output: inout SchedulerOutput) {
        guard !discarding.isWithheld, let fault = PartitionFault(found, in: id, isShared: true)
        else { return }
        (discarding.verdict, discarding.isWithheld) = (found, true)
        output.faults.append(fault)
        invalidateCaches(&output)
    }

    /// Prevents caches, such as the one for sessions, from serving what they read from these rows.
    fileprivate func invalidateCaches(_ output: inout SchedulerOutput) {
        output.applied.append(
            AppliedChanges(partition: id, applied: visible, changes: [.partitionReplaced(id)])
        )
    }
}
