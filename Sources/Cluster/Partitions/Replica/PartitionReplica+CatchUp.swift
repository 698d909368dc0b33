import MessageLog
import Primitives
import Raft

/// A read of the stored log for a follower that lags behind. It waits for the disk, so it is no part of a turn.
package struct LogRead: Sendable {
    /// Returns what the host is to be told.
    package let run: @Sendable () -> HostInput
}

extension PartitionReplica {
    func read(for catchUp: CatchUp) -> LogRead {
        let log = ReplicaLog(raft.reader.log.withoutCache, configuration: VoterConfiguration())
        return LogRead { [id] in .logRead(id, catchUp, catchUp.read(from: log)) }
    }
}
