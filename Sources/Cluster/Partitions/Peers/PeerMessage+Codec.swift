import Encryption
package import Primitives
import Raft

/// What each kind of message between nodes provides: a number for ever, and its fields as bytes.
///
/// A new kind is a type of its own, a case of `PeerMessage` and two lines below.
package protocol PeerPayload: Versioned {
    static var kind: UInt8 { get }
}

extension PeerMessage {
    /// More is read from nobody, so that a peer gone wrong cannot take this node's memory.
    package static let bytesMax = 64 << 20
    /// An entry of more is not proposed: it could not reach the other replicas.
    static let entryBytesMax = bytesMax / 2

    /// Kind, version, fields.
    package var encoded: [UInt8] {
        switch self {
        case .raft(let partition, let message):
            let entries = message.entries.reduce(0) { $0 + $1.payload.count + 24 }
            return Self.bytes(RaftLetter(partition, message), reserving: 64 + entries)
        case .request(let request): return Self.bytes(request, reserving: 1_024)
        case .outcome(let outcome): return Self.bytes(outcome, reserving: 128)
        case .support(.request(let request)): return Self.bytes(request, reserving: 32)
        case .support(.answer(let answer)): return Self.bytes(answer, reserving: 32)
        case .pulse(let pulse):
            return Self.bytes(pulse, reserving: 32 + 32 * pulse.replicas.count)
        case .typing(let typing): return Self.bytes(typing, reserving: 128)
        case .presence(let letter):
            return Self.bytes(letter, reserving: 32 + 64 * letter.people.count)
        case .spent(let spent): return Self.bytes(spent, reserving: 128)
        case .settings(let settings): return Self.bytes(settings, reserving: 4_096)
        case .ring(let letter): return Self.bytes(letter, reserving: letter.bytesMax)
        case .ringFarewell(let farewell): return Self.bytes(farewell, reserving: 64)
        case .newcomers(let newcomers): return Self.bytes(newcomers, reserving: 1_024)
        case .recordsWanted(let wanted): return Self.bytes(wanted, reserving: 32)
        case .recordCopies(let copies): return Self.bytes(copies, reserving: 1_024)
        case .blob(let message): return Self.bytes(message, reserving: message.bytesMax)
        case .filesHeld(let files): return Self.bytes(files, reserving: 32)
        case .recordHeld(let word): return Self.bytes(word, reserving: 56)
        case .backupTroubles(let word): return Self.bytes(word, reserving: 32)
        }
    }

    /// Reads a message to its last byte. One of a kind or version that this release does not know is
    /// refused by its number: it may be dropped, as if it had been lost.
    package init(_ bytes: ArraySlice<UInt8>) throws(DecodeError) {
        guard bytes.count <= Self.bytesMax else {
            throw .invalid("the message is too large (\(bytes.count) bytes)")
        }
        var reader = ByteReader(bytes)
        let kind = try reader.u8()
        let version = try reader.u8()
        switch kind {
        case RaftLetter.kind:
            let letter = try RaftLetter.read(version, from: &reader)
            self = .raft(letter.partition, letter.message)
        case PeerRequest.kind: self = .request(try .read(version, from: &reader))
        case PeerOutcome.kind: self = .outcome(try .read(version, from: &reader))
        case SupportRequest.kind: self = .support(.request(try .read(version, from: &reader)))
        case SupportAnswer.kind: self = .support(.answer(try .read(version, from: &reader)))
        case Pulse.kind: self = .pulse(try .read(version, from: &reader))
        case PeerTyping.kind: self = .typing(try .read(version, from: &reader))
        case PeerPresence.kind: self = .presence(try .read(version, from: &reader))
        case SpentLimit.kind: self = .spent(try .read(version, from: &reader))
        case SharedSettings.kind: self = .settings(try .read(version, from: &reader))
        case RingLetter.kind: self = .ring(try .read(version, from: &reader))
        case RingFarewell.kind: self = .ringFarewell(try .read(version, from: &reader))
        case Newcomers.kind: self = .newcomers(try .read(version, from: &reader))
        case RecordsWanted.kind: self = .recordsWanted(try .read(version, from: &reader))
        case RecordCopies.kind: self = .recordCopies(try .read(version, from: &reader))
        case BlobMessage.kind: self = .blob(try .read(version, from: &reader))
        case FilesHeld.kind: self = .filesHeld(try .read(version, from: &reader))
        case RecordHeld.kind: self = .recordHeld(try .read(version, from: &reader))
        case BackupTroubles.kind: self = .backupTroubles(try .read(version, from: &reader))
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

/// A message of consensus and the partition it is about. It has a version of its own.
private struct RaftLetter: PeerPayload {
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
    /// Texts by their names, in the order of these.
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
