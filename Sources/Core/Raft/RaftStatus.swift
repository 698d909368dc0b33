package import Primitives

/// A summary of one replica's state, for administrators and tests.
package struct RaftStatus: Sendable {
    package var id: ReplicaID
    package var term: Term
    package var vote: ReplicaID
    package var role: Role
    package var leader: ReplicaID
    package var committed: LogIndex
    package var applied: LogIndex
    package var last: EntryID
    package var configuration: VoterConfiguration
    package var transferee: ReplicaID
    package var uncommittedBytes: Int
    package var isQuiesced: Bool
    /// The first committed entry that could not be read.
    package var faultAt: LogIndex?
    /// On a leader, the progress of all members including itself. Otherwise empty.
    package var members: [Progress]
}

extension RaftCore {
    mutating func status() -> RaftStatus {
        RaftStatus(
            id: id,
            term: term,
            vote: vote,
            role: role,
            leader: leader,
            committed: log.committed,
            applied: log.applied,
            last: log.last,
            configuration: tracker.configuration,
            transferee: transferee,
            uncommittedBytes: uncommittedBytes,
            isQuiesced: isQuiesced,
            faultAt: log.faultAt,
            members: role == .leader ? tracker.members : []
        )
    }
}
