import Glibc
package import Homeserver
package import MessageLog
package import Primitives
package import Projections

/// A collector of the audit entries that were still in outboxes when a history ended.
///
/// A restore that omits the audited actions would otherwise lose these entries. The collector
/// numbers outbox messages in the same way as applying the log does.
package struct PendingAuditEntries {
    private struct Source {
        /// The last sequence number that was assigned or skipped.
        var last: UInt64 = 0
        var waiting: [(sequence: UInt64, message: [UInt8])] = []
    }

    /// The sequence number with which a restore acknowledges all messages that it has settled.
    private static let settled = UInt64.max - 1

    private var sources: [PartitionID: Source] = [:]
    /// The last sequence number that the audit partition received from each source.
    private var received: [PartitionID: UInt64] = [:]
    /// False if the logs end at different points in time. The audit partition may then lack
    /// messages that a source saw acknowledged, and its log must be read first.
    package var isConsistentCut = true

    package init() {}

    /// Processes the next row of a partition's Raft snapshot, which precedes its log entries.
    package mutating func take(
        rowOf table: Table,
        _ key: inout KeyParser,
        _ value: ArraySlice<UInt8>,
        of partition: PartitionID
    ) throws {
        switch table {
        case .outboxRow:
            guard key.u16() == PartitionID.audit.raw, let sequence = key.u64() else { return }
            add(Array(value), numbered: sequence, of: partition)
        case .inboxSequence where partition == .audit:
            guard let source = key.u16() else { return }
            received[PartitionID(source)] = try Counter(Array(value)).value
        case .outboxNext, .outboxFloor:
            guard table == .outboxFloor || key.u16() == PartitionID.audit.raw else { return }
            let last = max(sources[partition]?.last ?? 0, try Counter(Array(value)).value)
            sources[partition, default: Source()].last = last
        default: break
        }
    }

    /// Processes the next log entry of a partition.
    package mutating func take(_ entry: LogEntry, of partition: PartitionID) throws {
        if entry.index > LogIndex(1), [.timelineStarted, .lossAccepted].contains(entry.kind) {
            let last = max(sources[partition]?.last ?? 0, numbersFloor(at: entry.index))
            sources[partition, default: Source()].last = last
        }
        guard partition == .audit || Self.mayReferenceAuditPartition(entry.body) else { return }
        for fact in try entry.facts {
            guard case .outbox(let rule) = fact.restoreRule else { continue }
            switch rule {
            case .skipReceivedAuditEntries(let receipt):
                guard partition == .audit else { continue }
                received[PartitionID(receipt.source)] = receipt.sequence
            case .deliverAuditEntry(let queued):
                guard queued.target == PartitionID.audit.raw else { continue }
                add(queued.message, numbered: (sources[partition]?.last ?? 0) + 1, of: partition)
            case .skipAcknowledgedAuditEntries(let acknowledged):
                guard acknowledged.target == PartitionID.audit.raw else { continue }
                let isCertain = isConsistentCut || acknowledged.upTo == Self.settled
                let known = isCertain ? acknowledged.upTo : received[partition] ?? 0
                sources[partition]?.waiting.removeAll { $0.sequence <= known }
            }
        }
    }

    /// Returns whether the bytes contain the audit partition's ID, as every fact about its outboxes
    /// does. About 1 in 100 messages matches by chance. Decoding all entries would take a fifth of
    /// the restore time.
    private static func mayReferenceAuditPartition(_ body: [UInt8]) -> Bool {
        let number = PartitionID.audit.raw
        return body.withUnsafeBytes { bytes in
            guard let start = bytes.baseAddress else { return false }
            var offset = 0
            while let found = memchr(start + offset, Int32(number >> 8), bytes.count - offset) {
                offset = UnsafeRawPointer(found) - start + 1
                if offset < bytes.count, bytes[offset] == number & 0xFF { return true }
            }
            return false
        }
    }

    /// Adds a message for the audit partition from the outbox of `source`.
    package mutating func add(
        _ message: [UInt8],
        numbered sequence: UInt64,
        of source: PartitionID
    ) {
        sources[source, default: Source()].last = sequence
        sources[source]?.waiting.append((sequence, message))
    }

    /// Returns the facts that a restore appends to a partition.
    ///
    /// The audit partition receives the pending entries, and the other partitions remove them from
    /// their outboxes. The audit partition then resets its received sequence numbers, because the
    /// sources continue from an earlier point with lower numbers.
    package func settlementFacts(in partition: PartitionID) throws -> [Fact] {
        guard partition == .audit else {
            let all = OutboxAcknowledged(target: PartitionID.audit.raw, upTo: Self.settled)
            return [.outboxAcknowledged(all)]
        }
        var facts: [Fact] = []
        for (id, source) in sources.sorted(by: { $0.key < $1.key }) {
            for one in source.waiting where one.sequence > received[id] ?? 0 {
                var reader = ByteReader(one.message)
                let fact = try Fact(from: &reader)
                if case .auditEntryAdded = fact { facts.append(fact) }
            }
        }
        return facts
            + received.keys.sorted().map {
                .outboxReceived(OutboxReceived(source: $0.raw, sequence: 0))
            }
    }
}
