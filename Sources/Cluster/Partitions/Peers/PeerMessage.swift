package import Encryption
package import Primitives
package import Raft

/// A message from one node to another. Any message may be lost, delayed, duplicated or reordered.
/// See `Specs/Formats/PeerMessages.md`.
package enum PeerMessage: Hashable, Sendable {
    /// A Raft message between two replicas of a partition.
    case raft(PartitionID, Message)
    /// A request forwarded to a partition's leader.
    indirect case request(PeerRequest)
    /// The outcome of a forwarded request.
    indirect case outcome(PeerOutcome)
    /// A failure detection message.
    case support(SupportMessage)
    /// The measurements with which nodes compare their speed.
    indirect case latency(LatencyReport)
    /// The state of the sender's replicas.
    case heartbeat(CoalescedHeartbeat)
    /// A typing notification for clients that wait for a room's updates.
    case typing(PeerTyping)
    /// Presence updates, for users who share a room with the affected users.
    indirect case presence(PeerPresence)
    /// Usage of a cluster-wide rate limit.
    case spent(SpentLimit)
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
    /// A request for part of a Raft snapshot, or its response.
    indirect case snapshotTransfer(SnapshotTransferMessage)
    /// The sender's progress with Raft snapshots.
    indirect case snapshotReport(SnapshotReport)
    /// The hashes of the sender's recent row changes.
    indirect case rowHashes(RowHashReport)
    /// The log entries that the backup targets still need.
    case shippedEnds(ShippedEnds)
    /// A message between two instances of a service, which the node itself does not handle.
    indirect case service(ServiceMessage)

    /// The content of the message, which declares the rules for its delivery.
    ///
    /// The value may be allocated on the heap, so the members below avoid it for Raft messages.
    package var payload: any PeerPayload {
        switch self {
        case .raft(let partition, let message): RaftEnvelope(partition, message)
        case .support(.request(let payload)): payload
        case .support(.response(let payload)): payload
        case .latency(let payload): payload
        case .request(let payload): payload
        case .outcome(let payload): payload
        case .heartbeat(let payload): payload
        case .typing(let payload): payload
        case .presence(let payload): payload
        case .spent(let payload): payload
        case .keyRingSync(let payload): payload
        case .keyDestruction(let payload): payload
        case .addReplicas(let payload): payload
        case .repairRequest(let payload): payload
        case .repairResponse(let payload): payload
        case .snapshotTransfer(let payload): payload
        case .snapshotReport(let payload): payload
        case .rowHashes(let payload): payload
        case .shippedEnds(let payload): payload
        case .service(let message): message.payload
        }
    }

    /// The lowest feature level at which the message may be sent.
    package var requiredLevel: FeatureLevel {
        guard case .raft = self else { return payload.requiredLevel }
        return RaftEnvelope.introduced
    }

    /// The connection that carries the message.
    package var lane: PeerLane {
        guard case .raft(let partition, let message) = self else { return payload.lane }
        return RaftEnvelope(partition, message).lane
    }

    /// Returns whether the message may come from the authenticated `node`.
    package func mayComeFrom(_ node: NodeID) -> Bool {
        guard case .raft(let partition, let message) = self else {
            return payload.mayComeFrom(node)
        }
        return RaftEnvelope(partition, message).mayComeFrom(node)
    }
}

/// A service's message of any type.
package struct ServiceMessage: Hashable, Sendable {
    package let payload: any PeerPayload

    package init(_ payload: any PeerPayload) { self.payload = payload }

    package static func == (left: Self, right: Self) -> Bool {
        AnyHashable(left.payload) == AnyHashable(right.payload)
    }

    package func hash(into hasher: inout Hasher) { payload.hash(into: &hasher) }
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
        case .support, .latency: nil
        case .heartbeat(let heartbeat): .heartbeat(heartbeat)
        case .typing(let typing): .remoteTyping(typing)
        case .presence, .spent, .keyRingSync, .keyDestruction, .snapshotTransfer, .service: nil
        case .snapshotReport(let report): .snapshotReport(report)
        case .rowHashes(let report): .rowHashes(report)
        case .shippedEnds(let ends): .shipped(ends, isLocal: false)
        case .addReplicas(let addReplicas): .addReplicas(addReplicas)
        case .repairRequest(let wanted): .repairRequest(wanted)
        case .repairResponse(let copies): .repairResponse(copies)
        }
    }
}
