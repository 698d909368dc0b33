package import Primitives

/// The method by which a leader serves linearizable reads.
package enum ReadMode: UInt8, Sendable {
    /// Confirms each batch of reads with a round of heartbeats. Does not depend on clocks.
    case readIndex
    /// Uses store liveness while a quorum of nodes supports the leader's node, and `readIndex`
    /// otherwise. Assumes that clocks run at nearly the same rate. Also set `voteGraceTicks`.
    case lease
}

/// The settings of one replica. Durations are in ticks and sizes are in bytes.
package struct RaftSettings: Sendable {
    package var id: ReplicaID
    /// The seed for election timeouts, which are the only source of randomness.
    package var seed: UInt64
    /// The minimum election timeout. The actual timeout is random, up to twice this value.
    package var electionTicks = 10
    package var heartbeatTicks = 1
    /// A delay added to each election timeout, so that a less preferred leader campaigns later.
    package var campaignDelayTicks = 0
    /// The time after a start during which the replica does not vote. If `readMode` is `lease`, it
    /// must cover the longest support that the node can have granted before a crash. Otherwise use
    /// 0.
    package var voteGraceTicks = 0
    /// The time after a start during which the replica does not vote, campaign or accept entries.
    /// Peers may know that its data was rolled back and that it has lost acknowledged state.
    ///
    /// The wait ends early once a quorum supports the node, or a learner supports the only voter.
    /// Requires `usesStoreLiveness`.
    package var rollbackCheckTicks = 0
    /// Whether a snapshot is sent again to a follower that responds to heartbeats without having
    /// acknowledged it. Use this if a snapshot consists of one message, which may be lost.
    /// Otherwise the caller must report the outcome of each snapshot.
    package var repeatsSnapshots = false

    /// The maximum size of the entries in one append message. A larger single entry is sent alone.
    package var maxMessageBytes = 1 << 20
    /// Whether everything since the last `Ready` is sent to each follower in one append message,
    /// and appends that arrive together get one acknowledgement. Enabled in production. If false,
    /// each proposal and each commit sends its own message.
    package var batchesAppends = false
    /// Whether an up-to-date follower receives a new commit index only with the next append or
    /// after `flushCommit()`. Requires `batchesAppends`.
    package var delaysCommits = false
    /// If set, the caller reads entries that are not in memory for followers (`Ready.catchUps`),
    /// this many bytes at a time. Set in production.
    package var catchUpReadBytes: Int?
    /// The maximum number of append messages in flight to one follower.
    package var maxInflightMessages = 256
    /// The maximum payload bytes in flight to one follower, or 0 for no limit. The last message may
    /// exceed it.
    package var maxInflightBytes = 8 << 20
    /// The maximum payload bytes proposed here and not yet applied. Further proposals are rejected.
    package var maxUncommittedBytes = 64 << 20
    /// The maximum bytes handed out to be applied and not yet reported as applied.
    package var maxApplyingBytes = 16 << 20

    /// The maximum number of reads that wait for a quorum. Further reads are dropped immediately.
    package var maxPendingReads = 16_384

    package var preVote = true
    /// Whether a pre-candidate withdraws in favour of a rival with a longer log or a lower ID. Over
    /// a slow network, two pre-candidates would otherwise often split the vote. Set in production.
    package var yieldsToRivals = false
    package var checkQuorum = true
    package var stepDownOnRemoval = true
    /// Whether append and apply tasks complete asynchronously, with dependent messages sent on
    /// completion. Enabled in production. Tests may disable it and call `advance()` for both.
    package var asyncWrites = true
    package var readMode = ReadMode.readIndex
    /// Whether followers include their commit index in responses and store liveness updates
    /// `support(_:)`.
    package var usesStoreLiveness = false
    /// Whether followers forward proposals to the leader instead of rejecting them, and relay
    /// requests that other replicas sent to a former leader. A relayed message keeps its original
    /// sender, so this setting must be off if the transport authenticates senders.
    package var forwardsToLeader = false
    /// Whether membership changes are validated before they are appended. Only tests disable this.
    package var validatesChanges = true
    /// Whether a rejected membership change is appended as an empty entry instead of throwing an
    /// error.
    package var appendsRefusedChanges = false

    package init(id: ReplicaID, seed: UInt64) {
        self.id = id
        self.seed = seed
    }

    func validate() throws(RaftError) {
        guard id != .none else { throw .invalidSettings("the replica ID must be set") }
        guard heartbeatTicks > 0, electionTicks > heartbeatTicks else {
            throw .invalidSettings(
                "heartbeatTicks must be greater than 0 and less than electionTicks"
            )
        }
        guard maxInflightMessages > 0, maxInflightBytes >= 0 else {
            throw .invalidSettings("the in-flight limits must allow at least one message")
        }
        guard maxInflightBytes == 0 || maxInflightBytes >= maxMessageBytes else {
            throw .invalidSettings("maxInflightBytes must be at least maxMessageBytes")
        }
        guard maxMessageBytes > 0, maxUncommittedBytes > 0, maxApplyingBytes > 0 else {
            throw .invalidSettings("size limits must be greater than 0")
        }
        guard maxPendingReads > 0, campaignDelayTicks >= 0, voteGraceTicks >= 0,
            rollbackCheckTicks >= 0
        else {
            throw .invalidSettings(
                "delays must not be negative, and the limit on pending reads must be greater than 0"
            )
        }
        guard readMode == .readIndex || checkQuorum else {
            throw .invalidSettings("lease reads require checkQuorum")
        }
    }
}
