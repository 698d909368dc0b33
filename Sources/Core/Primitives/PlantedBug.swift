#if PLANTED_BUGS
/// Bugs that were put in on purpose, each where somebody could have made it. Only the tests' build has them,
/// and there they sleep until the simulator wakes one, to find it (`Tests/Simulation`): checks that
/// cannot fail prove nothing.
package enum PlantedBug: String, CaseIterable, Sendable {
    /// A vote is given and not stored: after a crash, another may be given in the same term.
    case voteNotStored = "vote-not-stored"
    /// A follower acknowledges entries before they are on its disk.
    case acknowledgedBeforeSync = "acknowledged-before-sync"
    /// Copies of entries from earlier terms count as commitment (figure 8 of the Raft paper).
    case oldTermCommitted = "old-term-committed"
    /// A read is confirmed by an answer to an earlier one that had the same number.
    case readMatchedByRequest = "read-matched-by-request"
    /// Damage is taken for the torn end that a power cut leaves, and the log goes on before it.
    case damageTruncated = "damage-truncated"
    /// A sync token says one record more than was looked at.
    case tokenSkips = "token-skips"
    /// An outbox forgets a message that its target has not committed yet.
    case outboxSettledEarly = "outbox-settled-early"
    /// A leader falls silent while somebody does not know yet that all is committed.
    case silentTooEarly = "silent-too-early"
    /// The commit index is not stored: a start may campaign with the members of long ago.
    case commitNotStored = "commit-not-stored"
    /// A node that lost its disk comes back as the replica that it was.
    case replicaIDReused = "replica-id-reused"
    /// Two who claim a one-time key at the same moment are handed the same.
    case claimsCross = "claims-cross"
    /// A message to a device is removed once it is told, and not when the device has it.
    case inboxEmptiedEarly = "inbox-emptied-early"

    /// The one that is at work. To be set before anything else runs, and by nobody but the simulator.
    package nonisolated(unsafe) static var active: PlantedBug?
    package var isActive: Bool { Self.active == self }
}
#endif
