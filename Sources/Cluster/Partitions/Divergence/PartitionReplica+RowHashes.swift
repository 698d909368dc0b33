import Encryption
import Homeserver
import MessageLog
import Primitives
import Raft

/// Compares the hashes of one replica's row changes with those of other replicas.
extension PartitionReplica {
    /// The number of reports that cover each entry, so that a lost message does no harm.
    private static var reportsPerEntry: Int { 5 }
    /// The time for which a dispute collects hashes before a later span can replace it (3 s).
    private static var disputeTicksMin: UInt64 { 30 }
    /// The time after which a dispute ends if no replica disagrees any more (10 s).
    private static var disputeLifetimeTicks: UInt64 { 100 }

    /// Makes the history end just before an entry that is about to be applied, or removes it.
    mutating func prepareRowHash(of input: ApplyInput) throws {
        // A repair would destroy the evidence of a forgery, which `AuditDivergenceMonitor` reports.
        guard id != .audit, comparison.history?.end.next != input.index else { return }
        comparison = RowComparison()
        guard try projector.hasAllRows(before: input.facts) else { return }
        comparison.history = RowComparison.History(after: input.index.previous)
    }

    /// Returns the spans for the next periodic report: the recent entries and the disputed span.
    mutating func spansToReport(_ tick: UInt64) -> [RowHashReport.Span] {
        guard let (start, end) = comparison.history.map({ ($0.start, $0.end) }) else { return [] }
        let earlier =
            comparison.reportedEnds.count < Self.reportsPerEntry
            ? start : comparison.reportedEnds.removeFirst()
        comparison.reportedEnds.append(end)
        // A receiver that is ahead must still cover the span.
        let limit = LogIndex(end.raw - min(end.raw, UInt64(RowComparison.History.entriesMax / 2)))
        if let dispute = comparison.dispute, tick - dispute.lastTick > Self.disputeLifetimeTicks {
            comparison.dispute = nil
        }
        return [span(after: max(start, earlier, limit), through: end), comparison.dispute?.own]
            .compactMap { $0 }
    }

    /// Compares another replica's span. Returns this replica's version of the span if the hashes
    /// differ, and sets the verdict if a quorum of other voters agree on a different hash.
    mutating func compare(
        _ other: RowHashReport.Span,
        _ tick: UInt64,
        _ output: inout SchedulerOutput
    ) -> RowHashReport.Span? {
        guard let hash = comparison.history?.sum(after: other.after, through: other.through),
            hash != other.hash, raft.configuration.contains(other.replica),
            let own = span(after: other.after, through: other.through),
            // With another log, this replica can have the only copy of committed entries.
            own.chain == other.chain
        else { return nil }
        if !comparison.hasEvidence {
            comparison.hasEvidence = true
            output.divergences.append(Divergence(own, other, .node(other.replica.node)))
        }
        var dispute = comparison.dispute ?? .init(own: own, sinceTick: tick, lastTick: tick)
        if dispute.own != own {
            // A replica that has restarted covers only later spans.
            guard tick - dispute.sinceTick >= Self.disputeTicksMin,
                (own.through, own.after) > (dispute.own.through, dispute.own.after)
            else { return own }
            dispute = .init(own: own, sinceTick: tick, lastTick: tick)
        }
        dispute.lastTick = tick
        dispute.hashes[other.replica] = other.hash
        comparison.dispute = dispute
        if hasSeveralVoters, discarding.verdict == nil,
            hasQuorumOfOthers(where: { dispute.hashes[$0] == other.hash })
        {
            discarding.verdict = Divergence(own, other, .majority)
        }
        return own
    }

    private func span(after: LogIndex, through: LogIndex) -> RowHashReport.Span? {
        // A log that is truncated or unreadable at this index cannot be compared.
        guard let hash = comparison.history?.sum(after: after, through: through),
            let tail = try? raft.reader.log.tail(at: through)
        else { return nil }
        return RowHashReport.Span(
            partition: id,
            replica: raft.id,
            after: after,
            through: through,
            chain: tail.chain,
            hash: hash
        )
    }
}

extension Divergence {
    fileprivate init(
        _ own: RowHashReport.Span,
        _ other: RowHashReport.Span,
        _ counterpart: Counterpart
    ) {
        func digest(_ span: RowHashReport.Span) -> Digest {
            var writer = ByteWriter(reserving: Digest.count)
            for word in [0, span.after.raw, span.through.raw, UInt64(span.hash)] {
                writer.u64(word)
            }
            return Digest(writer.bytes)
        }
        self.init(
            partition: own.partition,
            index: own.through,
            digest: digest(own),
            tables: [],
            counterpart: counterpart,
            otherDigest: digest(other)
        )
    }
}
