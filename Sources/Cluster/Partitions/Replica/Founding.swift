package import KeyValue
package import MessageLog
package import Primitives
import Raft

/// How a cluster begins: record 1 of every partition's log, and the hard state that goes with it, in
/// one batch. A crash leaves all of them or none, and a replica starts from what is stored ever after.
package struct Founding: Sendable {
    /// The one replica of each partition that is there before anybody can join.
    package static let firstReplica = ReplicaID(1)

    package let incarnation: Incarnation
    package let clock: HybridTimestamp
    package private(set) var rows = WriteBatch()
    /// What is promised once `rows` are on the disk.
    package private(set) var marks: [MarkEntry] = []

    package init(_ cluster: ClusterID, clock: HybridTimestamp) {
        incarnation = Incarnation(cluster: cluster, number: 1)
        self.clock = clock
    }

    /// Begins an empty log.
    ///
    /// - Parameter voters: Who the partition begins with; `replica` is the one whose log this is.
    package mutating func begin(
        _ log: inout MessageLog,
        as replica: ReplicaID = Founding.firstReplica,
        voters: [ReplicaID] = [Founding.firstReplica]
    ) throws {
        precondition(log.isEmpty && log.lastIndex == .zero, "a log begins once")
        let begun = IncarnationBegun(
            ReplicaGroup(incarnation, members: VoterConfiguration(voters: voters))
        )
        let first = LogIndex(1)
        // Nobody was elected in this term: the first to lead does so in the next.
        log.noteCommitted(first)
        log.setHardState(term: Term(1), vote: .none, replica: replica, into: &rows)
        try log.append(
            [
                LogEntry(
                    term: Term(1),
                    index: first,
                    kind: .incarnationBegun,
                    clock: clock,
                    body: begun.encoded
                )
            ],
            into: &rows
        )
        marks.append(log.markEntry)
    }
}
