import Encryption
package import Partitions
import Raft

/// A class of peer traffic with its own connection, so that bulk data does not delay urgent
/// messages.
package enum PeerLane: UInt8, Sendable, CaseIterable {
    /// Support, votes, heartbeats and ReadIndex. These messages are small and are useless if they
    /// arrive late.
    case liveness = 1
    /// Log entries and their acknowledgements, which must stay in order or followers would reject
    /// them.
    case log = 2
    /// Requests and responses between nodes, such as commands, key ring sync and log repair.
    case requests = 3
    /// Uploaded files and Raft snapshots, which are large and must not delay other traffic.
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
        case .support, .heartbeat: .liveness
        case .snapshotReport, .shippedEnds: .requests
        case .request, .outcome, .typing, .presence, .spent, .activity, .settings, .keyRingSync,
            .keyDestruction,
            .addReplicas, .repairRequest, .repairResponse, .filesHeld, .backupErrors, .auditDigest:
            .requests
        case .alerts: .requests
        case .nodeReport, .usageHistory: .requests
        case .blob, .snapshotTransfer: .blobs
        }
    }

    /// Whether the message concerns the destruction of key rings, which is the only kind that a
    /// removed node receives.
    package var isKeyDestructionMessage: Bool {
        if case .keyDestruction = self { true } else { false }
    }

    /// Whether the message confirms that the sender destroyed its key rings. A removed node may
    /// send only this, and never a request to destroy keys.
    package var isKeyDestructionConfirmation: Bool {
        if case .keyDestruction(let destruction) = self { destruction.isDone } else { false }
    }
}
