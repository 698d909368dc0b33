package import Primitives

/// The type of a log entry's payload. The raw values are stored and sent, so they must never
/// change.
package enum EntryKind: UInt8, Sendable {
    /// A state machine command. An empty payload marks the first entry of a leader's term.
    case normal = 0
    /// A single membership change that needs no joint configuration (Raft thesis, section 4.1).
    case change = 1
    /// Any number of membership changes, using a joint configuration if necessary (Raft thesis,
    /// section 4.3).
    case changeV2 = 2
    /// A complete configuration that replaces the previous one. It bootstraps a group, or restarts
    /// one after its log was restored or its quorum was lost. It is not an ordinary proposal.
    case members = 3
}

/// An entry of the replicated log.
package struct Entry: Hashable, Sendable {
    package var term: Term
    package var index: LogIndex
    package var kind: EntryKind
    package var payload: [UInt8]

    package init(term: Term, index: LogIndex, kind: EntryKind = .normal, payload: [UInt8] = []) {
        self.term = term
        self.index = index
        self.kind = kind
        self.payload = payload
    }

    /// The number of bytes added to each payload when the size of a message or batch is measured.
    package static let overheadBytes = 24

    /// The size of the payload plus the overhead, in bytes.
    package var byteSize: Int { payload.count + Entry.overheadBytes }

    package var id: EntryID { EntryID(term: term, index: index) }
}

/// The term and index that identify a log entry. Two logs that contain the same ID are identical up
/// to that entry.
package struct EntryID: Hashable, Sendable {
    package var term: Term
    package var index: LogIndex

    package init(term: Term, index: LogIndex) {
        self.term = term
        self.index = index
    }

    package static let zero = EntryID(term: .zero, index: .zero)
}

/// The state that must survive a crash in addition to the log (Raft paper, figure 2, "persistent
/// state").
///
/// `commit` may lag after a crash and is then learned again. It must be at least as high as it was
/// when the last entries were stored, because a replica may only campaign with the configuration
/// that results from the changes up to that index.
package struct HardState: Hashable, Sendable {
    package var term: Term
    package var vote: ReplicaID
    package var commit: LogIndex

    package init(term: Term = .zero, vote: ReplicaID = .none, commit: LogIndex = .zero) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }

    package var isEmpty: Bool { self == HardState() }
}

/// The volatile state of a replica: its role and its current leader. It is not persisted.
package struct SoftState: Hashable, Sendable {
    package var leader: ReplicaID
    package var role: Role

    package init(leader: ReplicaID = .none, role: Role = .follower) {
        self.leader = leader
        self.role = role
    }
}

/// The role of a replica. Votes and progress are stored in `ProgressTracker`, which outlives a
/// role.
package enum Role: UInt8, Sendable {
    /// Follows a leader or waits for one. Requests pre-votes after an election timeout.
    case follower
    /// Checks whether it could win an election, without increasing the term. Becomes a candidate or
    /// a follower.
    case preCandidate
    /// Requests votes. Becomes the leader with a quorum, or a follower on receiving a message from
    /// a leader.
    case candidate
    /// Appends entries. Steps down on a newer term, on losing its quorum, or when it is removed.
    case leader
}

/// The log position and configuration of a snapshot. The snapshot's data is transferred separately.
///
/// The fields are boxed, so that a message without a snapshot pays for only one pointer.
package struct SnapshotMetadata: Hashable, Sendable {
    private final class Box: Sendable {
        let id: EntryID
        let configuration: VoterConfiguration
        let context: [UInt8]

        init(id: EntryID, configuration: VoterConfiguration, context: [UInt8]) {
            self.id = id
            self.configuration = configuration
            self.context = context
        }
    }

    private let box: Box

    package init(
        index: LogIndex,
        term: Term,
        configuration: VoterConfiguration,
        context: [UInt8] = []
    ) {
        let id = EntryID(term: term, index: index)
        box = Box(id: id, configuration: configuration, context: context)
    }

    /// The last entry that the snapshot covers.
    package var id: EntryID { box.id }
    package var index: LogIndex { box.id.index }
    package var term: Term { box.id.term }
    package var configuration: VoterConfiguration { box.configuration }
    /// Opaque data that the log store needs to continue after the snapshot.
    package var context: [UInt8] { box.context }

    package static func == (a: SnapshotMetadata, b: SnapshotMetadata) -> Bool {
        a.box === b.box
            || (a.id == b.id && a.configuration == b.configuration
                && a.context == b.context)
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(id)
        hasher.combine(configuration)
    }
}
