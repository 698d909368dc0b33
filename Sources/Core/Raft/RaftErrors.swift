package import Primitives

/// An error from initialising a replica.
package enum RaftError: Error, Equatable, Sendable {
    case invalidSettings(String)
    /// The stored state contradicts the log. The replica must be rebuilt with a new ID.
    case inconsistentState(String)
}

/// An error that caused a message to be ignored.
package enum StepError: Error, Equatable, Sendable {
    /// The message is addressed to another replica, probably the one that this replica replaced.
    /// Its assumptions about the log do not hold here.
    case misdirected(to: ReplicaID)
    /// A response came from a replica outside the configuration, typically a late one from a former
    /// member.
    case unknownPeer(ReplicaID)
    /// A forwarded proposal could not be accepted or passed to a leader.
    case proposalDropped
    /// The leader knows that this replica stored `commit`, but the log ends earlier, so
    /// acknowledged entries were lost. The replica must stop and be rebuilt with a new ID.
    case logLost(commit: LogIndex, lastIndex: LogIndex)
    /// The leader has another entry at an index that this replica knows to be committed, so a
    /// majority has lost acknowledged writes. This replica may hold their only copy.
    case contradicted(at: LogIndex)
    /// The entries are not contiguous with each other or with the stated previous entry.
    case malformed(MessageKind)
}

/// An error that prevented a proposal from being appended. Nothing has changed, so retrying is
/// safe.
package enum ProposeError: Error, Equatable, Sendable {
    /// This replica is not the leader. The associated value is the leader, if known.
    case notLeader(ReplicaID?)
    /// A leadership transfer is in progress.
    case transferring(to: ReplicaID)
    /// This replica still leads the group but has been removed from it.
    case removed
    /// Too many bytes are waiting to be committed and applied.
    case overloaded
    /// `RaftNode.acceptsProposals` is false.
    case paused
    /// The membership change is not allowed in the current configuration.
    case changeRefused(ChangeRefusal)
}

/// The reason why a proposed membership change was rejected.
package enum ChangeRefusal: Error, Equatable, Sendable {
    /// An earlier change, at or before this index, may not be applied yet.
    case unappliedChange(upTo: LogIndex)
    case mustLeaveJointFirst
    case notJoint
    /// An entry of kind `members` can only be written directly into a log, not proposed.
    case namesAllMembers
}
