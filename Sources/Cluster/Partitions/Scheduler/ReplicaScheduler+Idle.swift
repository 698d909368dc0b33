import Homeserver
import Primitives
import Raft

/// Limits the work of idle replicas and of an idle node.
///
/// Every replica still counts every tick, so elections, leases and timeouts are unaffected.
extension ReplicaScheduler {
    /// The time without work after which a single node sleeps (5 s). It outlasts the pauses between
    /// the steps of a Raft snapshot.
    private static var quietTicks: UInt64 { 50 }

    /// Selects the replicas to settle after one or more ticks: those with work, and all of them
    /// once per `memberTicks`. Call it after everything else that steps replicas in the iteration.
    mutating func touchAfterTicks(since earlierTick: UInt64, _ output: inout SchedulerOutput) {
        let touchesAll = tick / settings.memberTicks != earlierTick / settings.memberTicks
        for id in partitions {
            let isIdle = with(id) { replica in
                // Closing a timestamp advances the clock of an idle replica too.
                output.clock = max(output.clock, replica.clock.last)
                return !touchesAll && replica.isIdle
            }
            if isIdle == false { touch(id) }
        }
    }

    /// Lets an idle node without peers receive its ticks together, at each multiple of
    /// `memberTicks`.
    ///
    /// - Parameter settled: The partitions that this iteration has settled.
    mutating func planSleep(after settled: [PartitionID], _ output: inout SchedulerOutput) {
        guard output.log == nil, peerTracker.nodes.isEmpty, reads.isEmpty, !sharing.isHolding,
            holding.ids.isEmpty, snapshots.compaction == nil,
            settled.allSatisfy({ with($0) { $0.isIdle } == true })
        else {
            activeTick = tick
            return
        }
        guard tick - activeTick >= Self.quietTicks else { return }
        output.ticksToSleep = settings.memberTicks - tick % settings.memberTicks
    }
}

extension PartitionReplica {
    /// Whether the replica has no output, and nothing in it waits for a tick.
    fileprivate var isIdle: Bool {
        guard !raft.hasReady, !raft.hasPendingCatchUp, !raft.hasPendingCommit, !mustStoreCommit,
            raft.faultAt == nil, !projector.hasBatch, reads.isEmpty
        else { return false }
        guard raft.isLeader else { return true }
        return isReady && !mayLackKeys && outbox.isIdle && deferred.isEmpty && repeats.isEmpty
            && propagating.isEmpty && delayTimers?.isEmpty != false
    }
}
