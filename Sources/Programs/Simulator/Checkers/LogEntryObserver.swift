import Encryption
import Homeserver
import KeyValue
import MessageLog
import Primitives

/// An observer of every log entry that reaches any disk, whether or not it is later committed.
///
/// It detects the reuse of a key and nonce for different plaintexts, which would expose both, and
/// it tracks the messages between partitions and the feature levels of the facts.
final class LogEntryObserver {
    /// The position of an entry body in a log.
    struct EntryLocation {
        var partition: PartitionID
        var index: LogIndex
        var seal: EntryFingerprint
    }

    var outboxes = OutboxHistory()
    var levels: FeatureLevelChecker
    /// The hashes of the entries already read. Most entries are stored on several disks.
    private var seen: Set<UInt64> = []
    /// The hash of each ciphertext, keyed by a hash of the bytes that determine its key and nonce.
    private var sealed: [UInt64: UInt64] = [:]
    /// Every entry by its hash chain value, with the membership configurations of its log.
    private var entries: [Digest: (entry: LogEntry, groups: DurableLog.Groups)] = [:]

    init(initialNodes: Int, level: FeatureLevel) {
        levels = FeatureLevelChecker(initialNodes: initialNodes, level: level)
    }

    /// Keeps a copy of an entry, which no truncation removes.
    func keep(_ record: RecordRow, groups: DurableLog.Groups) {
        guard entries[record.seal.chain] == nil else { return }
        let header = record.header
        let entry = LogEntry(
            term: header.term,
            index: header.index,
            kind: header.kind,
            clock: header.clock,
            body: Array(record.body)
        )
        entries[record.seal.chain] = (entry, groups)
    }

    func entry(_ seal: EntryFingerprint) -> LogEntry {
        guard let known = entries[seal.chain] else {
            preconditionFailure("the log entry was never written to any disk")
        }
        return known.entry
    }

    /// Returns the membership configurations up to the base of a log.
    func groups(at base: LogTail) throws(Violation) -> DurableLog.Groups {
        guard let known = entries[base.chain], known.entry.index == base.index,
            known.entry.term == base.term, known.entry.clock == base.clock
        else {
            throw Violation(
                "a truncated log continues the hash chain",
                "a log begins after index \(base.index) in term \(base.term), but no disk has "
                    + "stored that entry"
            )
        }
        return known.groups
    }

    /// Inspects the facts in an entry body.
    func read(_ body: ArraySlice<UInt8>, of record: EntryLocation) throws {
        guard !body.isEmpty else { return }
        var hash = Self.hash(body)
        RowDigests.mix(UInt64(record.partition.raw) << 48 | record.index.raw, into: &hash)
        RowDigests.mix(record.seal.term.raw, into: &hash)
        guard seen.insert(hash).inserted else { return }
        for fact in try EntryBody.decode(body) {
            try levels.observe(stored: fact, at: record)
            switch fact {
            case .eventAppended(let appended):
                let event = appended.event
                for part in [event.senderSealed, event.subjectSealed] where !part.isEmpty {
                    // The header identifies both keys, and the event ID supplies the remaining
                    // uniqueness.
                    try note(part, under: part.prefix(23) + event.eventID.utf8)
                }
            case .delayedEventScheduled(let fact): try note(fact.row.ciphertext, of: fact.id)
            case .delayedEventDue(let fact): try note(fact.ciphertext, of: fact.id)
            case .keysCreated(let fact):
                // These bytes are the wrap key epoch and the nonce.
                for key in fact.wrapped { try note(key, under: key[14..<38]) }
            case .outboxReceived(let fact): outboxes.note(fact, in: record)
            case .outboxAcknowledged(let fact): outboxes.note(fact, in: record)
            default: for item in fact.payload.encryptedItems { try note(item: item) }
            }
        }
    }

    /// Records a delayed event, which is encrypted like an event with its number as the event ID.
    private func note(_ text: [UInt8], of id: DelayedEventID) throws(Violation) {
        try note(text, under: text.prefix(23) + "delayed \(id.number)".utf8)
    }

    /// Records an encrypted item, which is identified by its first 25 bytes: version, key and salt.
    private func note(item: [UInt8]) throws(Violation) {
        if !item.isEmpty { try note(item, under: item.prefix(25)) }
    }

    private func note(_ text: [UInt8], under identity: ArraySlice<UInt8>) throws(Violation) {
        let hash = Self.hash(text[...])
        let earlier = sealed.updateValue(hash, forKey: Self.hash(identity))
        guard earlier ?? hash == hash else {
            throw Violation(
                "no key and nonce pair is reused",
                "two different ciphertexts begin with \(identity)"
            )
        }
    }

    private static func hash(_ bytes: ArraySlice<UInt8>) -> UInt64 {
        var hash = UInt64(bytes.count)
        bytes.withUnsafeBytes { RowDigests.mix($0, into: &hash) }
        return hash
    }
}
