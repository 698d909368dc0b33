#if PLANTED_BUGS
/// Deliberate, realistic bugs that prove that the simulator's checks can fail.
///
/// They exist only in test builds, and are inactive until the simulator enables one
/// (`Tests/Simulation`).
package enum PlantedBug: String, CaseIterable, Sendable {
    /// A vote is not stored, so a replica can vote twice in one term after a crash.
    case voteNotStored = "vote-not-stored"
    /// A follower acknowledges entries before they are on its disk.
    case acknowledgedBeforeSync = "acknowledged-before-sync"
    /// Copies of entries from earlier terms count as commitment (figure 8 of the Raft paper).
    case oldTermCommitted = "old-term-committed"
    /// A read is confirmed by the response to an earlier read with the same number.
    case readMatchedByRequest = "read-matched-by-request"
    /// Corruption is mistaken for a torn write at the end of the log, and the log is truncated.
    case corruptionTruncated = "damage-truncated"
    /// A sync token advances one entry further than the sync has read.
    case tokenSkips = "token-skips"
    /// An outbox deletes a message that its target has not yet committed.
    case outboxSettledEarly = "outbox-settled-early"
    /// A leader quiesces before every follower knows that all entries are committed.
    case quiescedTooEarly = "silent-too-early"
    /// The commit index is not stored, so a restarted replica can campaign with a stale membership.
    case commitNotStored = "commit-not-stored"
    /// A node that lost its disk rejoins with its old replica ID.
    case replicaIDReused = "replica-id-reused"
    /// Two concurrent claims receive the same one-time key.
    case oneTimeKeyClaimedTwice = "claims-cross"
    /// A to-device message is deleted when it is sent instead of when the device acknowledges it.
    case inboxEmptiedEarly = "inbox-emptied-early"
    /// A new leader does not load the to-device messages that are queued for another region.
    case toDeviceQueueNotLoaded = "to-device-queue-not-loaded"
    /// A sync token from the lost part of a restarted log is accepted.
    case tokenNotReset = "token-not-reset"
    /// A local read skips the read barrier although the replica may lack the user's own write.
    case ownWriteIgnored = "own-write-ignored"
    /// A node does not store that it has discarded a replica, so the replica returns at a restart.
    case discardNotStored = "discard-not-stored"
    /// During the recovery of a region, the survivors still accept messages from its nodes.
    case noFence = "no-fence"
    /// A learner becomes a voter before it has copied the uploaded files.
    case promotedWithoutFiles = "promoted-without-files"
    /// A log is truncated up to the applied index instead of the index of its Raft snapshot.
    case truncatedPastSnapshot = "truncated-past-snapshot"
    /// A replica installs a Raft snapshot, but does not store it as its current one.
    case installationNotStored = "installation-not-stored"
    /// A node keeps its cached sessions when it installs a Raft snapshot.
    case installationKeepsSessions = "installation-keeps-sessions"
    /// A node assumes that the cluster is at the highest feature level of the node's release.
    case levelAssumed = "level-assumed"
    /// The feature level is raised once a majority of the members have recorded it.
    case majorityFinalizes = "majority-finalizes"
    /// The rows of a Raft snapshot with an older layout are loaded without conversion.
    case snapshotNotConverted = "snapshot-not-converted"
    /// A hash partition creates an account although the name is bound to a region.
    case homeIgnored = "home-ignored"
    /// An impaired leader does not count followers as possible successors, so it never hands over.
    case slowLeaderStays = "slow-leader-stays"
    /// The cached receipts that all members of a room receive include the private ones.
    case privateReceiptShared = "private-receipt-shared"
    /// A message does not wake a poll that is already in the background queue.
    case queuedPollNotWoken = "queued-poll-not-woken"
    /// A poll that times out returns its stored response, without the queued background changes.
    case timeoutSkipsQueue = "timeout-skips-queue"
    /// The leader removes a node without checking that the other nodes are a quorum.
    case removalUnchecked = "removal-unchecked"
    /// A partition that loses one of three voters continues with one voter instead of two.
    case secondVoterDropped = "second-voter-dropped"
    /// A node of a multi-region cluster serves entries before their commit index is on its disk.
    case servedBeforeStored = "served-before-stored"

    /// The enabled bug. Only the simulator sets it, before anything else runs.
    package nonisolated(unsafe) static var active: PlantedBug?
    package var isActive: Bool { Self.active == self }
}
#endif
