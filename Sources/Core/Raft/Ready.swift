package import Primitives

/// The pending output of a replica, which the caller must process. `messages` may be sent
/// immediately, `append` goes to the log, and `apply` goes to the state machine.
package struct Ready: Sendable {
    /// The new soft state, if the leader or role changed.
    package var softState: SoftState?
    /// The new hard state, if it changed. It is also included in `append`.
    package var hardState: HardState?
    /// Whether the entries, term or vote changed. A new commit index alone needs no sync.
    package var mustSync = false
    package var readStates: [ReadState] = []
    /// The tokens of reads that will get no result, because leadership changed or there is no
    /// leader.
    package var droppedReads: [UInt64] = []
    package var append: AppendTask?
    package var apply: ApplyTask?
    /// Messages that depend on no pending write, so they may be sent before `append` completes.
    /// Without `asyncWrites`, this also includes messages that must be sent afterwards.
    package var messages: [Message] = []
    /// The entries to read for lagging followers. Used with `catchUpReadBytes`.
    package var catchUps: [CatchUp] = []

    package var entries: [Entry] { append?.entries ?? [] }
    package var snapshot: SnapshotMetadata? { append?.snapshot }
    package var committed: [Entry] { apply?.entries ?? [] }
}

/// A write to the log. The tasks of one replica must be performed in the order in which they were
/// taken.
package struct AppendTask: Sendable {
    /// The entries to store. They replace everything at and after their first index.
    package var entries: [Entry]
    package var hardState: HardState?
    /// A snapshot that replaces the whole log. Install it before `entries`, which follow it.
    package var snapshot: SnapshotMetadata?
    /// Whether the write must be synced. It is false if only the commit index changed, but earlier
    /// tasks must still be durable before `responses` are sent.
    package var mustSync: Bool
    /// The messages to send once this task and all earlier tasks are durable.
    package var responses: [Message]
    /// The value to pass to `appended(_:)` once this task and all earlier tasks are durable.
    package var acknowledgement: AppendAck
}

/// A token with which the caller reports that an append task is durable. Only `takeReady()` creates
/// one.
package struct AppendAck: Sendable {
    /// The replica's own votes and acknowledgements, which count only once the task is durable.
    package internal(set) var ownResponses: [Message]
    /// The term in which the task was created. Tasks of later terms may overwrite the same indexes,
    /// so `last` is valid only in this term (the ABA problem).
    let term: Term
    /// The last log entry when the task was created, or nil if all entries were already durable.
    let last: EntryID?
    let snapshot: LogIndex?

    /// Whether the acknowledgement includes a durable log position or a snapshot index.
    package var carriesPosition: Bool { last != nil || snapshot != nil }
    /// A copy without `ownResponses`, for a test harness that delivers them separately.
    package var positionOnly: AppendAck {
        var copy = self
        copy.ownResponses = []
        return copy
    }
    package var description: (term: Term, last: EntryID, snapshot: LogIndex?) {
        (term, last ?? .zero, snapshot)
    }
}

/// A batch of committed entries for the state machine. In production, it contains only entries that
/// are durable locally.
package struct ApplyTask: Sendable {
    package var entries: [Entry]
    /// The total payload size, to be passed to `applied(upTo:bytes:)`.
    package var bytes: Int
}

/// The result of a ReadIndex request. The read may be served once all entries up to `index` are
/// applied.
package struct ReadState: Hashable, Sendable {
    package var token: UInt64
    package var index: LogIndex

    package init(token: UInt64, index: LogIndex) {
        self.token = token
        self.index = index
    }
}

/// The log position assigned to a batch of proposals, in which entry `i` has the index `first + i`.
/// A proposal is committed if the entry applied at its index has the same term, and lost otherwise.
package struct Assigned: Hashable, Sendable {
    package var term: Term
    package var first: LogIndex

    package init(term: Term, first: LogIndex) {
        self.term = term
        self.first = first
    }
}

/// An event about a peer, reported by the transport or the snapshot sender.
package enum PeerEvent: Hashable, Sendable {
    /// Messages to the peer were dropped.
    case unreachable(ReplicaID)
    /// The peer has installed the snapshot.
    case snapshotDone(ReplicaID)
    case snapshotFailed(ReplicaID)
}
