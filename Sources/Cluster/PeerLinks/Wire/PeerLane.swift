import Encryption
package import Partitions
package import Primitives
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

    /// Returns whether the message may come from the authenticated `node`. A message that names its
    /// sender must name that node.
    package func mayComeFrom(_ node: NodeID) -> Bool {
        switch self {
        case .raft(_, let message): message.from.node == node
        case .request(let request): request.from == node
        case .support(.request(let request)): request.from == node
        case .support(.response(let response)): response.from == node
        case .heartbeat(let heartbeat): heartbeat.from == node
        case .presence(let payload): payload.from == node
        case .keyRingSync(let payload): payload.from.node == node
        case .keyDestruction(let destruction): destruction.from.node == node
        case .addReplicas(let addRequest): addRequest.replicas.allSatisfy { $0.id.node == node }
        case .repairRequest(let wanted): wanted.from == node
        case .snapshotTransfer(let message): message.from == node
        case .snapshotReport(let report): report.from == node
        // A report is stored under the ID of the node that sent it.
        case .nodeReport, .usageHistory: true
        // Any node may ship the backups.
        case .shippedEnds: true
        // Any node may raise an alert.
        case .alerts: true
        // These messages need no sender check. A command result carries an ID that only its
        // recipient knew. Repair data and blobs are verified against their hashes. Typing is
        // best-effort. Any node may report rate limit usage and its own files. Backup errors are
        // displayed with their sender.
        case .outcome, .typing, .spent, .activity, .settings, .repairResponse, .blob, .filesHeld,
            .backupErrors, .auditDigest:
            true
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
