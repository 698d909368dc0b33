import Glibc
package import Homeserver
package import MessageLog
package import Primitives

/// Finds the lines that were on their way to the record when a history ended: a restore that leaves out their acts would
/// lose them. It numbers messages as folds do.
package struct OwedLines {
    private struct Source {
        /// The last number that was given out, or passed over.
        var last: UInt64 = 0
        var waiting: [(sequence: UInt64, message: [UInt8])] = []
    }

    private var sources: [PartitionID: Source] = [:]
    /// The last number that the record has of each source.
    private var received: [PartitionID: UInt64] = [:]
    /// False where logs end at different moments: then the record may lack what a source saw it take, and is read first.
    package var isOneCut = true

    package init() {}

    /// The next record of a partition.
    package mutating func take(_ entry: LogEntry, of partition: PartitionID) throws {
        if entry.index > LogIndex(1), [.incarnationBegun, .lossAccepted].contains(entry.kind) {
            let last = max(sources[partition]?.last ?? 0, numbersFloor(at: entry.index))
            sources[partition, default: Source()].last = last
            // That restore has settled them.
            if entry.kind == .incarnationBegun { sources[partition]?.waiting = [] }
        }
        guard partition == .audit || Self.mayNameRecord(entry.body) else { return }
        for fact in try entry.facts {
            switch fact {
            case .outboxReceived(let one) where partition == .audit:
                received[PartitionID(one.source)] = one.sequence
            case .outboxQueued(let one) where one.target == PartitionID.audit.raw:
                note(one.message, numbered: (sources[partition]?.last ?? 0) + 1, of: partition)
            case .outboxAcknowledged(let one) where one.target == PartitionID.audit.raw:
                let known = isOneCut ? one.upTo : received[partition] ?? 0
                sources[partition]?.waiting.removeAll { $0.sequence <= known }
            default: break
            }
        }
    }

    /// Whether the audit partition's number is among these bytes, as in every fact about its outboxes. Of 100 messages
    /// one has it by chance; to decode them all would take a fifth of a restore.
    private static func mayNameRecord(_ body: [UInt8]) -> Bool {
        let number = PartitionID.audit.raw
        return body.withUnsafeBytes { bytes in
            guard let start = bytes.baseAddress else { return false }
            var place = 0
            while let found = memchr(start + place, Int32(number >> 8), bytes.count - place) {
                place = UnsafeRawPointer(found) - start + 1
                if place < bytes.count, bytes[place] == number & 0xFF { return true }
            }
            return false
        }
    }

    /// A message for the audit partition in a source's outbox.
    package mutating func note(
        _ message: [UInt8],
        numbered sequence: UInt64,
        of source: PartitionID
    ) {
        sources[source, default: Source()].last = sequence
        sources[source]?.waiting.append((sequence, message))
    }

    /// What a restore records in a partition. The record gets what it is owed, and outboxes forget it. Then the record
    /// takes any number again: sources go on from an earlier moment, below those that it has seen.
    package func settlement(in partition: PartitionID) throws -> [Fact] {
        guard partition == .audit else {
            let all = OutboxAcknowledged(target: PartitionID.audit.raw, upTo: .max - 1)
            return [.outboxAcknowledged(all)]
        }
        var facts: [Fact] = []
        for (id, source) in sources.sorted(by: { $0.key < $1.key }) {
            for one in source.waiting where one.sequence > received[id] ?? 0 {
                var reader = ByteReader(one.message)
                let fact = try Fact(from: &reader)
                if case .auditLineAdded = fact { facts.append(fact) }
            }
        }
        return facts
            + received.keys.sorted().map {
                .outboxReceived(OutboxReceived(source: $0.raw, sequence: 0))
            }
    }
}
