package import Encryption
package import Primitives
package import Raft

/// A message from one node to another. Any message may be lost, delayed, duplicated or reordered.
/// See `Specs/Reference/Formats/PeerMessages.md`.
package enum PeerMessage: Hashable, Sendable {
    /// A Raft message between two replicas of a partition.
    case raft(PartitionID, Message)
    /// A request forwarded to a partition's leader.
    indirect case request(PeerRequest)
    /// The outcome of a forwarded request.
    indirect case outcome(PeerOutcome)
    /// A failure detection message.
    case support(SupportMessage)
    /// The state of the sender's replicas.
    case heartbeat(CoalescedHeartbeat)
    /// A typing notification for clients that wait for a room's updates.
    case typing(PeerTyping)
    /// Presence updates, for users who share a room with the affected users.
    indirect case presence(PeerPresence)
    /// Usage of a cluster-wide rate limit.
    case spent(SpentLimit)
    /// The activity of the sender's clients, for anomaly detection.
    indirect case activity(PeerActivity)
    /// The sender's version, disk space and usage, handled by the server.
    indirect case nodeReport(NodeReport)
    /// The usage of the cluster as the sender has recorded it, handled by the server.
    case usageHistory(UsageHistory)
    /// The sender's settings, for `warbler cluster status` and `warbler cluster settings`.
    case settings(SharedSettings)
    /// Key ring synchronisation between two members of the key partition. It may contain keys
    /// (`KeyRingSyncMessage`).
    indirect case keyRingSync(KeyRingSyncMessage)
    /// A key destruction request from a member of the key partition to a removed node, or its
    /// response.
    indirect case keyDestruction(KeyDestructionRequest)
    /// Replicas that the leaders of their partitions should add.
    case addReplicas(AddReplicaRequest)
    /// A request from a node whose log entries are corrupt.
    case repairRequest(RepairRequest)
    case repairResponse(RepairResponse)
    /// Replication of an uploaded file, handled by the server.
    case blob(BlobMessage)
    /// A request for part of a Raft snapshot, or its response.
    indirect case snapshotTransfer(SnapshotTransferMessage)
    /// A count of uploaded files, handled by the server.
    case filesHeld(FilesHeld)
    /// The sender's progress with Raft snapshots.
    indirect case snapshotReport(SnapshotReport)
    /// The log entries that the backup targets still need.
    case shippedEnds(ShippedEnds)
    /// Backup errors, for `warbler backup status`.
    case backupErrors(BackupErrors)
    /// The sender's state of the built-in alerts, handled by the server.
    case alerts(AlertGossip)
    /// A digest that the server compares with its own audit log.
    indirect case auditDigest(AuditDigestReport)
}

extension SchedulerOutput {
    /// Whether there are any messages for other nodes.
    package var hasPeerMessages: Bool { !messages.isEmpty || !peerMessages.isEmpty }

    /// All outgoing messages, each with its destination node.
    package var peers: [(to: NodeID, message: PeerMessage)] {
        var all = peerMessages
        for (partition, message) in messages {
            all.append((to: message.to.node, message: .raft(partition, message)))
        }
        return all
    }
}

extension SchedulerInput {
    /// Converts a peer message to a scheduler input. Returns `nil` for messages that the node's
    /// `KeyRingLoop`, its liveness or its server handles.
    package static func peer(_ message: PeerMessage) -> SchedulerInput? {
        switch message {
        case .raft(let partition, let message): .message(partition, message)
        case .request(let request): .request(request)
        case .outcome(let outcome): .outcome(outcome)
        case .support: nil
        case .heartbeat(let heartbeat): .heartbeat(heartbeat)
        case .typing(let typing): .remoteTyping(typing)
        case .presence, .spent, .settings, .keyRingSync, .keyDestruction, .blob, .filesHeld,
            .backupErrors, .auditDigest:
            nil
        case .snapshotReport(let report): .snapshotReport(report)
        case .shippedEnds(let ends): .shipped(ends, isLocal: false)
        case .alerts: nil
        case .snapshotTransfer, .activity: nil
        case .nodeReport, .usageHistory: nil
        case .addReplicas(let addReplicas): .addReplicas(addReplicas)
        case .repairRequest(let wanted): .repairRequest(wanted)
        case .repairResponse(let copies): .repairResponse(copies)
        }
    }
}
