package import Primitives

/// The type of a Raft message. The raw values are sent over the network, so they must never change.
package enum MessageKind: UInt8, Sendable, CaseIterable {
    case append = 1
    case appendResponse = 2
    case vote = 3
    case voteResponse = 4
    case preVote = 5
    case preVoteResponse = 6
    case heartbeat = 7
    case heartbeatResponse = 8
    case snapshot = 9
    /// The leader asks the target of a leadership transfer to campaign immediately.
    case timeoutNow = 10
    /// A follower forwards a leadership transfer request. `context` is the target's ID.
    case transferLeader = 11
    /// A follower forwards proposals. Requires `RaftSettings.forwardsToLeader`.
    case propose = 12
    /// A follower requests a read index. `context` is the request's token.
    case readIndex = 13
    case readIndexResponse = 14

    /// Whether the message is a response, which is valid only from a member that the receiver
    /// tracks.
    var isResponse: Bool {
        switch self {
        case .appendResponse, .voteResponse, .preVoteResponse, .heartbeatResponse,
            .readIndexResponse:
            true
        default: false
        }
    }

    var isVoteRelated: Bool {
        switch self {
        case .vote, .voteResponse, .preVote, .preVoteResponse: true
        default: false
        }
    }

    /// Whether only the leader of the message's term sends it.
    var isFromLeader: Bool {
        switch self {
        case .append, .heartbeat, .snapshot: true
        default: false
        }
    }
}

/// A message between replicas. It may be lost, duplicated or reordered in transit.
///
/// All kinds share one flat struct of integers and at most two references, which avoids boxing.
package struct Message: Hashable, Sendable {
    package var kind: MessageKind
    /// In a response, whether the request was rejected.
    package var rejects: Bool = false
    /// Whether the campaign is a leadership transfer, so voters must not ignore it because of a
    /// recently active leader.
    package var isForced: Bool = false
    /// Whether an append conveys only the commit index. A follower that accepts it does not
    /// respond, because the next heartbeat response confirms it.
    package var needsNoResponse: Bool = false
    package var to: ReplicaID
    package var from: ReplicaID
    package var term: Term = .zero
    /// In an append, the term of the entry before the first. In a vote request, the term of the
    /// candidate's last entry. In an append rejection, the term at `rejectHint`, or zero.
    package var logTerm: Term = .zero
    /// In an append, the index of the entry before the first. In a vote request, the candidate's
    /// last index. In an append response, the last durable index or the index that did not match.
    package var index: LogIndex = .zero
    package var commit: LogIndex = .zero
    /// The follower's estimate of the last index at which the logs may match.
    package var rejectHint: LogIndex = .zero
    /// In a heartbeat, a position in the read queue. In a ReadIndex message, the request's token.
    package var context: UInt64 = 0
    /// In a granted vote, the voter's clock floor. A leader elected with this vote assigns only
    /// later timestamps. The replica's owner sets and enforces the value, because consensus itself
    /// ignores clocks.
    package var clock: HybridTimestamp = .zero
    /// In an append or heartbeat response, the epoch in which the sender's node supports the node
    /// of the leader that it follows, or 0 for none.
    package var supportEpoch: UInt64 = 0
    package var entries: [Entry] = []
    package var snapshot: SnapshotMetadata?

    package init(_ kind: MessageKind, from: ReplicaID = .none, to: ReplicaID, term: Term = .zero) {
        self.kind = kind
        self.from = from
        self.to = to
        self.term = term
    }
}
