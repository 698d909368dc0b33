import Encryption
import Homeserver
package import Primitives
import Raft

/// The payload of one kind of peer message, with a permanent kind number and a binary encoding.
///
/// To add a kind, define a type, add a case to `PeerMessage`, and extend the encoder and decoder
/// below.
package protocol PeerPayload: Versioned {
    static var kind: UInt8 { get }
}

extension PeerMessage {
    /// The maximum size of a received message, so that a faulty peer cannot exhaust this node's
    /// memory.
    package static let bytesMax = 64 << 20
    /// The maximum size of a proposed entry. A larger entry could not be sent to the other
    /// replicas.
    static let entryBytesMax = bytesMax / 2

    /// The encoded message: its kind, its version and its fields.
    package var encoded: [UInt8] {
        switch self {
        case .raft(let partition, let message):
            let entries = message.entries.reduce(0) { $0 + $1.payload.count + 24 }
            return Self.bytes(RaftEnvelope(partition, message), reserving: 64 + entries)
        case .request(let request): return Self.bytes(request, reserving: 1_024)
        case .outcome(let outcome): return Self.bytes(outcome, reserving: 128)
        case .support(.request(let request)): return Self.bytes(request, reserving: 32)
        case .support(.response(let response)): return Self.bytes(response, reserving: 32)
        case .heartbeat(let heartbeat):
            return Self.bytes(heartbeat, reserving: 32 + 32 * heartbeat.replicas.count)
        case .typing(let typing): return Self.bytes(typing, reserving: 128)
        case .presence(let payload):
            return Self.bytes(payload, reserving: 32 + 64 * payload.users.count)
        case .spent(let spent): return Self.bytes(spent, reserving: 128)
        case .activity(let payload):
            return Self.bytes(payload, reserving: 256 + 80 * payload.activity.sessions.count)
        case .settings(let settings): return Self.bytes(settings, reserving: 4_096)
        case .keyRingSync(let payload): return Self.bytes(payload, reserving: payload.bytesMax)
        case .keyDestruction(let destruction): return Self.bytes(destruction, reserving: 64)
        case .addReplicas(let addition): return Self.bytes(addition, reserving: 1_024)
        case .repairRequest(let wanted): return Self.bytes(wanted, reserving: 32)
        case .repairResponse(let copies): return Self.bytes(copies, reserving: 1_024)
        case .blob(let message): return Self.bytes(message, reserving: message.bytesMax)
        case .snapshotTransfer(let message): return Self.bytes(message, reserving: message.bytesMax)
        case .filesHeld(let files): return Self.bytes(files, reserving: 32)
        case .auditDigest(let report): return Self.bytes(report, reserving: 56)
        case .snapshotReport(let report): return Self.bytes(report, reserving: 128)
        case .nodeReport(let report): return Self.bytes(report, reserving: 768)
        case .usageHistory(let history): return Self.bytes(history, reserving: 6_000)
        case .shippedEnds(let ends): return Self.bytes(ends, reserving: 512)
        case .alerts(let gossip): return Self.bytes(gossip, reserving: 8 + gossip.report.count)
        case .backupErrors(let report): return Self.bytes(report, reserving: 32)
        }
    }

    /// Decodes a message, which must use all of `bytes`.
    ///
    /// - Throws: `DecodeError`, with the number if the kind or version is unknown to this release.
    ///   The caller may drop such a message as if it had been lost.
    package init(_ bytes: ArraySlice<UInt8>) throws(DecodeError) {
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
        case CoalescedHeartbeat.kind: self = .heartbeat(try .read(version, from: &reader))
        case PeerTyping.kind: self = .typing(try .read(version, from: &reader))
        case PeerPresence.kind: self = .presence(try .read(version, from: &reader))
        case SpentLimit.kind: self = .spent(try .read(version, from: &reader))
        case PeerActivity.kind: self = .activity(try .read(version, from: &reader))
        case SharedSettings.kind: self = .settings(try .read(version, from: &reader))
        case KeyRingSyncMessage.kind: self = .keyRingSync(try .read(version, from: &reader))
        case KeyDestructionRequest.kind: self = .keyDestruction(try .read(version, from: &reader))
        case AddReplicaRequest.kind: self = .addReplicas(try .read(version, from: &reader))
        case RepairRequest.kind: self = .repairRequest(try .read(version, from: &reader))
        case RepairResponse.kind: self = .repairResponse(try .read(version, from: &reader))
        case BlobMessage.kind: self = .blob(try .read(version, from: &reader))
        case SnapshotTransferMessage.kind:
            self = .snapshotTransfer(try .read(version, from: &reader))
        case FilesHeld.kind: self = .filesHeld(try .read(version, from: &reader))
        case AuditDigestReport.kind: self = .auditDigest(try .read(version, from: &reader))
        case SnapshotReport.kind: self = .snapshotReport(try .read(version, from: &reader))
        case NodeReport.kind: self = .nodeReport(try .read(version, from: &reader))
        case UsageHistory.kind: self = .usageHistory(try .read(version, from: &reader))
        case ShippedEnds.kind: self = .shippedEnds(try .read(version, from: &reader))
        case AlertGossip.kind: self = .alerts(try .read(version, from: &reader))
        case BackupErrors.kind: self = .backupErrors(try .read(version, from: &reader))
        default: throw .unknownKind(UInt64(kind))
        }
        try reader.expectEnd()
    }

    private static func bytes(_ payload: some PeerPayload, reserving count: Int) -> [UInt8] {
        var writer = ByteWriter(reserving: count)
        writer.u8(type(of: payload).kind)
        writer.u8(type(of: payload).version)
        payload.encode(into: &writer)
        return writer.bytes
    }
}

/// A Raft message with the partition to which it belongs. The Raft message has its own version.
private struct RaftEnvelope: PeerPayload {
    static var kind: UInt8 { 1 }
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

extension ByteWriter {
    /// Writes a dictionary of strings, sorted by key.
    mutating func texts(_ texts: [ByteString: String]) {
        varint(texts.count)
        for (name, text) in texts.sorted(by: { $0.key < $1.key }) {
            string(name)
            string(text)
        }
    }
}

extension ByteReader {
    mutating func texts(limit: Int) throws(DecodeError) -> [ByteString: String] {
        var texts: [ByteString: String] = [:]
        for _ in 0..<(try count(limit: limit)) { texts[try string()] = try string() }
        return texts
    }
}
