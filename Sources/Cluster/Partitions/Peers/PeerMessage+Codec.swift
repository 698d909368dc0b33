import Encryption
package import Primitives
import Raft

extension PeerMessage {
    /// The maximum size of a received message, so that a faulty peer cannot exhaust this node's
    /// memory.
    package static let bytesMax = 64 << 20
    /// The maximum size of a proposed entry. A larger entry could not be sent to the other
    /// replicas.
    static let entryBytesMax = bytesMax / 2

    /// The encoded message: its kind, its version and its fields.
    package var encoded: [UInt8] {
        guard case .raft(let partition, let message) = self else {
            return payload.withKindAndVersion()
        }
        return RaftEnvelope(partition, message).withKindAndVersion()
    }

    /// Decodes a message, which must use all of `bytes`.
    ///
    /// - Parameter services: The types of the messages that services exchange.
    /// - Throws: `DecodeError`, with the number if the kind or version is unknown to this release.
    ///   The caller may drop such a message as if it had been lost.
    package init(_ bytes: ArraySlice<UInt8>, services: [any PeerPayload.Type]) throws(DecodeError) {
        guard bytes.count <= Self.bytesMax else {
            throw .invalid("the message is too large (\(bytes.count) bytes)")
        }
        var reader = ByteReader(bytes)
        let kind = try reader.u8()
        let version = try reader.u8()
        switch kind {
        case RaftEnvelope.kind:
            let payload = try RaftEnvelope.read(version, from: &reader)
            self = .raft(payload.partition, payload.message)
        case PeerRequest.kind: self = .request(try .read(version, from: &reader))
        case PeerOutcome.kind: self = .outcome(try .read(version, from: &reader))
        case SupportRequest.kind: self = .support(.request(try .read(version, from: &reader)))
        case SupportResponse.kind: self = .support(.response(try .read(version, from: &reader)))
        case LatencyReport.kind: self = .latency(try .read(version, from: &reader))
        case CoalescedHeartbeat.kind: self = .heartbeat(try .read(version, from: &reader))
        case PeerTyping.kind: self = .typing(try .read(version, from: &reader))
        case PeerPresence.kind: self = .presence(try .read(version, from: &reader))
        case SpentLimit.kind: self = .spent(try .read(version, from: &reader))
        case KeyRingSyncMessage.kind: self = .keyRingSync(try .read(version, from: &reader))
        case KeyDestructionRequest.kind: self = .keyDestruction(try .read(version, from: &reader))
        case AddReplicaRequest.kind: self = .addReplicas(try .read(version, from: &reader))
        case RepairRequest.kind: self = .repairRequest(try .read(version, from: &reader))
        case RepairResponse.kind: self = .repairResponse(try .read(version, from: &reader))
        case SnapshotTransferMessage.kind:
            self = .snapshotTransfer(try .read(version, from: &reader))
        case SnapshotReport.kind: self = .snapshotReport(try .read(version, from: &reader))
        case RowHashReport.kind: self = .rowHashes(try .read(version, from: &reader))
        case ShippedEnds.kind: self = .shippedEnds(try .read(version, from: &reader))
        default:
            guard let type = services.first(where: { $0.kind == kind }) else {
                throw .unknownKind(UInt64(kind))
            }
            self = .service(ServiceMessage(try type.read(version, from: &reader)))
        }
        try reader.expectEnd()
    }
}

/// A Raft message with the partition to which it belongs. The Raft message has its own version.
struct RaftEnvelope: PeerPayload {
    /// The levels of the facts in the entries were checked when the facts were proposed.
    var lane: PeerLane {
        switch message.kind {
        case .append, .appendResponse, .snapshot, .propose: .log
        case .vote, .voteResponse, .preVote, .preVoteResponse, .heartbeat, .heartbeatResponse,
            .timeoutNow, .transferLeader, .readIndex, .readIndexResponse:
            .liveness
        }
    }
    var reservedBytes: Int { message.entries.reduce(64) { $0 + $1.payload.count + 24 } }
    func mayComeFrom(_ node: NodeID) -> Bool { message.from.node == node }

    var partition: PartitionID
    var message: Message

    init(_ partition: PartitionID, _ message: Message) {
        self.partition = partition
        self.message = message
    }

    func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        message.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        partition = PartitionID(try reader.u16())
        message = try Message(from: &reader)
    }
}
