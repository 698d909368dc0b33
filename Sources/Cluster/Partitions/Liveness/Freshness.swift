import KeyValue
import Primitives
import Raft

/// A tracker that bounds the staleness of a replica without extra requests and without comparing
/// the clocks of two nodes.
///
/// This node numbers its heartbeats, and each peer echoes the last number that it received. Suppose
/// that, after receiving heartbeat N, the leader reports its commit index and a quorum reports that
/// it is in no later term. Then no write beyond that index had been acknowledged when heartbeat N
/// was sent. Once the replica has applied that index, its staleness is at most the age of heartbeat
/// N.
struct Freshness: Sendable {
    /// A leader's term and commit index, with the number of the last heartbeat that it had received
    /// from this node.
    struct LeaderReport: Sendable {
        var term: Term
        var commit: LogIndex
        var lastReceived: UInt64
    }

    /// The latest report whose commit index has been applied.
    private(set) var settled: LeaderReport?
    /// The latest report whose commit index has not been applied yet.
    private var awaited: LeaderReport?
    private var terms: [(replica: ReplicaID, term: Term, lastReceived: UInt64)] = []
    /// The number of this node's last heartbeat at whose send time the replica is known to have
    /// been current.
    var heartbeat: UInt64 = 0
    /// The leader's commit index when the replica last failed to apply a reported index before the
    /// next report. The replica is *behind* until it has applied this index.
    private(set) var backlogEnd = LogIndex.zero

    mutating func note(_ other: ReplicaHeartbeat, after lastReceived: UInt64, applied: LogIndex) {
        if let position = terms.firstIndex(where: { $0.replica == other.replica }) {
            terms[position] = (other.replica, other.term, lastReceived)
        } else {
            terms.append((other.replica, other.term, lastReceived))
        }
        settle(applied)
        guard other.state == .leader else { return }
        if awaited != nil { backlogEnd = max(backlogEnd, other.commit) }
        awaited = LeaderReport(term: other.term, commit: other.commit, lastReceived: lastReceived)
        settle(applied)
    }

    /// Discards the reported commit indexes that are not applied, because their entries may be lost.
    mutating func forgetLeaders() { (awaited, backlogEnd) = (nil, .zero) }

    private mutating func settle(_ applied: LogIndex) {
        guard let report = awaited, report.commit <= applied else { return }
        settled = report
        awaited = nil
    }

    /// Returns the number of the last heartbeat after which `replica` was still in `term` or an
    /// earlier term, or 0 if there is none.
    func lastReceived(by replica: ReplicaID, in term: Term) -> UInt64 {
        terms.first { $0.replica == replica && $0.term <= term }?.lastReceived ?? 0
    }
}

extension ReplicaScheduler {
    /// Updates the freshness of the local replicas from a peer's heartbeat.
    mutating func noteFreshness(_ heartbeat: CoalescedHeartbeat, _ output: inout SchedulerOutput) {
        peerTracker.lastReceived[heartbeat.from] = heartbeat.number
        // The send time of a heartbeat from another boot of this node is unknown.
        guard let sent = peerTracker.sent, sent.contains(heartbeat.lastReceived) else { return }
        for other in heartbeat.replicas {
            let fresh = with(other.partition) {
                $0.noteFreshness(other, after: heartbeat.lastReceived, sent: sent.upperBound)
            }
            if let fresh = fresh ?? nil { output.fresh.append((other.partition, fresh)) }
        }
        findPartitionsBehind(&output)
    }

    /// Updates the set of partitions whose replica is known to lack committed entries.
    mutating func findPartitionsBehind(_ output: inout SchedulerOutput) {
        var behind: Set<PartitionID> = []
        for id in partitions where with(id, { $0.applied < $0.freshness.backlogEnd }) == true {
            behind.insert(id)
        }
        guard behind != peerTracker.partitionsBehind else { return }
        peerTracker.partitionsBehind = behind
        output.partitionsBehind = behind
    }
}

extension PartitionReplica {
    /// Returns the number of this node's last heartbeat at which the replica was current, or `nil`
    /// if that number has not advanced.
    fileprivate mutating func noteFreshness(
        _ other: ReplicaHeartbeat,
        after lastReceived: UInt64,
        sent: UInt64
    ) -> UInt64? {
        freshness.note(other, after: lastReceived, applied: applied)
        let report: Freshness.LeaderReport
        if isReady {
            // A leader acknowledges no write before it has applied it.
            report = Freshness.LeaderReport(term: raft.term, commit: applied, lastReceived: sent)
        } else {
            guard let settledReport = freshness.settled, settledReport.term >= raft.term else {
                return nil
            }
            report = settledReport
        }
        let members = raft.configuration
        let quorum = JointQuorum(incoming: members.voters, outgoing: members.outgoingVoters)
        let agreed = quorum.committed { voter in
            LogIndex(voter == raft.id ? sent : freshness.lastReceived(by: voter, in: report.term))
        }
        let heartbeat = min(report.lastReceived, agreed?.raw ?? 0)
        guard heartbeat > freshness.heartbeat else { return nil }
        freshness.heartbeat = heartbeat
        return heartbeat
    }
}
