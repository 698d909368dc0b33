import Encryption
package import Partitions
package import Primitives
import Raft

/// Messages that share a connection. What must not wait has one of its own.
package enum PeerLane: UInt8, Sendable, CaseIterable {
    /// Who is alive, votes, heartbeats, how far a read must be: small, and late is as bad as lost.
    case liveness = 1
    /// Entries and their acknowledgements. They keep their order, or followers would refuse them.
    case log = 2
    /// What one node asks of another, and answers: commands, letters about rings, copies of records.
    case requests = 3
    /// Uploaded files: large, and nothing else may wait behind them.
    case blobs = 4
}

extension PeerMessage {
    package var lane: PeerLane {
        switch self {
        case .raft(_, let message):
            switch message.kind {
            case .append, .appendResponse, .snapshot, .propose: .log
            case .vote, .voteResponse, .preVote, .preVoteResponse, .heartbeat, .heartbeatResponse,
                .timeoutNow, .transferLeader, .readIndex, .readIndexResponse:
                .liveness
            }
        case .support, .pulse: .liveness
        case .request, .outcome, .typing, .presence, .spent, .settings, .ring, .ringFarewell,
            .newcomers, .recordsWanted, .recordCopies, .filesHeld, .backupTroubles, .recordHeld:
            .requests
        case .blob: .blobs
        }
    }

    /// Whether that node may say this: a message that names its sender names the node whose key the
    /// connection has.
    package func mayComeFrom(_ node: NodeID) -> Bool {
        switch self {
        case .raft(_, let message): message.from.node == node
        case .request(let request): request.from == node
        case .support(.request(let request)): request.from == node
        case .support(.answer(let answer)): answer.from == node
        case .pulse(let pulse): pulse.from == node
        case .presence(let letter): letter.from == node
        case .ring(let letter): letter.from.node == node
        case .ringFarewell(let farewell): farewell.from.node == node
        case .newcomers(let newcomers): newcomers.replicas.allSatisfy { $0.id.node == node }
        case .recordsWanted(let wanted): wanted.from == node
        // An outcome answers a number that only its node was told, copies are held against chain values or names,
        // of typing nothing is promised, and any node may count for any limit, and what files it has. Of backups
        // people are told who says so.
        case .outcome, .typing, .spent, .settings, .recordCopies, .blob, .filesHeld,
            .backupTroubles, .recordHeld:
            true
        }
    }

    /// What may be said to a node that was removed: that it is to destroy its rings.
    package var isFarewell: Bool {
        if case .ringFarewell = self { true } else { false }
    }

    /// What a node that was removed may still say: that its rings are destroyed. Never that others are to
    /// destroy theirs.
    package var isLastWord: Bool {
        if case .ringFarewell(let farewell) = self { farewell.isDone } else { false }
    }
}
