import KeyValue
import Primitives
import Raft

/// Linearizable reads (ReadIndex), which see everything committed before they began, regardless of
/// which node leads.
extension ReplicaScheduler {
    mutating func begin(
        _ read: UInt64,
        of partitions: [PartitionID],
        _ output: inout SchedulerOutput
    ) {
        guard partitions.allSatisfy({ hasReplica(of: $0) }) else {
            output.responses.append(.read(token: read, nil))
            return
        }
        let indexRequests = reads.begin(
            read,
            of: partitions,
            tick: tick,
            againAfter: settings.readRetryTicks,
            &numbers
        )
        requestReadIndexes(indexRequests)
    }

    private mutating func requestReadIndexes(_ indexRequests: [ReadRounds.IndexRequest]) {
        for one in indexRequests {
            let term = with(one.partition) { replica in
                replica.raft.readIndex(token: one.number)
                return replica.raft.term
            }
            reads.noteSent(one.number, in: term ?? .zero)
            touch(one.partition)
        }
    }

    /// Retries outstanding rounds and fails those that have timed out. The request, the response or
    /// the remote leader itself may have been lost.
    mutating func repeatReads(_ output: inout SchedulerOutput) {
        guard !reads.isEmpty else { return }
        let unreachable = peerTracker.unreachablePartitions
        for number in reads.late(tick, after: settings.readTicks, unreachable: unreachable) {
            output.responses += reads.fail(number).map { .read(token: $0, nil) }
        }
        var terms: [PartitionID: Term] = [:]
        for id in partitions { terms[id] = with(id) { $0.raft.term } }
        requestReadIndexes(reads.repeated(tick, againAfter: settings.readRetryTicks, terms: terms))
    }

    /// Handles a round for which the replica has either caught up or could not obtain a read index.
    mutating func settleRound(_ number: UInt64, isReached: Bool, _ output: inout SchedulerOutput) {
        if isReached {
            output.responses += reads.finish(number).map { .read(token: $0, .zero) }
        } else if let partition = reads.partition(of: number), !hasReplica(of: partition) {
            output.responses += reads.fail(number).map { .read(token: $0, nil) }
        } else {
            // There is no leader at present, so retry after the election.
            reads.postpone(number, to: tick + 1)
        }
    }
}
