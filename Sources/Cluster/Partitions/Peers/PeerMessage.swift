package import Encryption
package import Primitives
package import Raft

/// What one node says to another: a table of contents. Any of it may be lost, come late, twice or in
/// another order (`Specs/Reference/Formats/PeerMessages.md`).
package enum PeerMessage: Hashable, Sendable {
    /// Between two replicas of a partition.
    case raft(PartitionID, Message)
    /// For a partition's leader, from a node where it does not lead.
    indirect case request(PeerRequest)
    /// What became of a request.
    indirect case outcome(PeerOutcome)
    /// Whether its sender is alive, and takes the receiver to be.
    case support(SupportMessage)
    /// What the sender's replicas have to say of themselves.
    case pulse(Pulse)
    /// For those who wait for news of a room.
    case typing(PeerTyping)
    /// For those who share a room with somebody.
    indirect case presence(PeerPresence)
    /// For the limits that hold for all nodes together.
    case spent(SpentLimit)
    /// For `warbler cluster status`.
    case settings(SharedSettings)
    /// Between two members of the key partition. There may be keys in it (`RingLetter`).
    indirect case ring(RingLetter)
    /// From a member of the key partition to a node that left, and back.
    indirect case ringFarewell(RingFarewell)
    /// Replicas that are to be taken in by the leaders of their partitions.
    case newcomers(Newcomers)
    /// For a node whose own records are damaged.
    case recordsWanted(RecordsWanted)
    case recordCopies(RecordCopies)
    /// For the server, which keeps uploaded files.
    case blob(BlobMessage)
    /// For the server, too.
    case filesHeld(FilesHeld)
    /// For `warbler backup status`.
    case backupTroubles(BackupTroubles)
    /// For the server, which compares it with its own record.
    indirect case recordHeld(RecordHeld)
}

extension HostOutput {
    /// Whether anything leaves for other nodes.
    package var hasPeerMessages: Bool { !messages.isEmpty || !peerMessages.isEmpty }

    /// What leaves for other nodes, by node.
    package var peers: [(to: NodeID, message: PeerMessage)] {
        var all = peerMessages
        for (partition, message) in messages {
            all.append((to: message.to.node, message: .raft(partition, message)))
        }
        return all
    }
}

extension HostInput {
    /// What a host makes of another node's message; nil for what is about rings, and so for the
    /// node's `RingLoop`, for what its liveness takes, and for what its server keeps.
    package static func peer(_ message: PeerMessage) -> HostInput? {
        switch message {
        case .raft(let partition, let message): .message(partition, message)
        case .request(let request): .request(request)
        case .outcome(let outcome): .outcome(outcome)
        case .support: nil
        case .pulse(let pulse): .pulse(pulse)
        case .typing(let typing): .heardTyping(typing)
        case .presence, .spent, .settings, .ring, .ringFarewell, .blob, .filesHeld,
            .backupTroubles, .recordHeld:
            nil
        case .newcomers(let newcomers): .newcomers(newcomers)
        case .recordsWanted(let wanted): .recordsWanted(wanted)
        case .recordCopies(let copies): .recordCopies(copies)
        }
    }
}
