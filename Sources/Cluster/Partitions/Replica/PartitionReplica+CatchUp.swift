import MessageLog
import Primitives
import Raft

/// A read of the stored log for a lagging follower. It blocks on the disk, so it runs outside the
/// scheduler loop.
package struct LogRead: Sendable {
    /// Performs the read and returns the input for the scheduler.
    package let run: @Sendable () -> SchedulerInput
}

extension PartitionReplica {
    func read(for catchUp: CatchUp) -> LogRead {
        let log = ReplicaLog(raft.reader.log.withoutCache, configuration: VoterConfiguration())
        return LogRead { [id] in .logRead(id, catchUp, catchUp.read(from: log)) }
    }
}
