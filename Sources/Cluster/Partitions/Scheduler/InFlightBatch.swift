import MessageLog
import Primitives
import Raft

/// An append by one replica, with the messages to send once it is durable.
struct UnsyncedAppend: Sendable {
    var partition: PartitionID
    var replica: ReplicaID
    var acknowledgement: AppendAck
    var tail: LogTail
    /// Votes and acknowledgements for peers.
    var responses: [Message]
}

/// A log batch that is being written, with the work to release once it is durable.
struct InFlightBatch: Sendable {
    let id: UInt64
    var tasks: [UnsyncedAppend] = []
    var responses: [SchedulerResponse] = []
    var commits: [StoredCommit] = []
    /// The node's clock floor, if the batch includes it.
    var floor: HybridTimestamp?
    let sinceTick: UInt64

    init(id: UInt64, sinceTick: UInt64) {
        self.id = id
        self.sinceTick = sinceTick
    }

    var isEmpty: Bool { tasks.isEmpty && responses.isEmpty && commits.isEmpty && floor == nil }
}
