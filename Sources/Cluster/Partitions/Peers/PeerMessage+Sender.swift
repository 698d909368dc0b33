import Encryption
package import Primitives
import Raft

extension PeerMessage {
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
}
