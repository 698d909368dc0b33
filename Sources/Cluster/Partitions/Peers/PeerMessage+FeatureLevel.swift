import Encryption
package import Primitives

extension PeerMessage {
    /// The lowest feature level at which the message may be sent.
    package var requiredLevel: FeatureLevel {
        switch self {
        // The facts in Raft messages were checked when they were proposed.
        case .raft: .first
        case .request(let payload): payload.requiredLevel
        case .outcome(let payload): payload.requiredLevel
        case .support(.request(let payload)): payload.requiredLevel
        case .support(.response(let payload)): payload.requiredLevel
        case .heartbeat(let payload): payload.requiredLevel
        case .typing(let payload): payload.requiredLevel
        case .presence(let payload): payload.requiredLevel
        case .spent(let payload): payload.requiredLevel
        case .activity(let payload): payload.requiredLevel
        case .nodeReport(let payload): payload.requiredLevel
        case .usageHistory(let payload): payload.requiredLevel
        case .settings(let payload): payload.requiredLevel
        case .keyRingSync(let payload): payload.requiredLevel
        case .keyDestruction(let payload): payload.requiredLevel
        case .addReplicas(let payload): payload.requiredLevel
        case .repairRequest(let payload): payload.requiredLevel
        case .repairResponse(let payload): payload.requiredLevel
        case .blob(let payload): payload.requiredLevel
        case .snapshotTransfer(let payload): payload.requiredLevel
        case .filesHeld(let payload): payload.requiredLevel
        case .snapshotReport(let payload): payload.requiredLevel
        case .shippedEnds(let payload): payload.requiredLevel
        case .backupErrors(let payload): payload.requiredLevel
        case .alerts(let payload): payload.requiredLevel
        case .auditDigest(let payload): payload.requiredLevel
        }
    }
}
