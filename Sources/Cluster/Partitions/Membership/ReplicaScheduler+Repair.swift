import KeyValue
import MessageLog
import Primitives
import Raft

/// Repairs corrupt log entries by fetching them from other nodes, one range at a time, while the
/// partition keeps running. If no node can supply them and the Raft snapshot does not cover them,
/// the replica is rebuilt.
extension ReplicaScheduler {
    /// The maximum size of a response, which nevertheless contains at least one entry. A range is
    /// verified against the entries on both sides of it, so it must fit in one response. It is
    /// usually the contents of one lost write.
    private static var repairBytesMax: Int { 16 << 20 }
    /// A replica gives up after this many unusable responses. A missing response does not count,
    /// because peers may be down or may not know the commit index yet.
    private static var failedResponsesMax: Int { 10 }
    /// The number of unusable responses after which entries that a peer has truncated are truncated
    /// here too.
    private static var responsesBeforeTruncation: Int { 4 }

    /// Marks entries as corrupt so that they are fetched from peers, if other nodes hold the
    /// partition.
    mutating func noteCorruption(_ found: [LogIndex], in partition: PartitionID) {
        with(partition) { replica in
            guard !replica.isAlone else { return }
            // Entries that cannot be read now are read again in the next round.
            try? replica.raft.reader.log.noteCorruption(found)
        }
    }

    /// Requests the first corrupt range from the next node that has a replica, in round-robin
    /// order.
    mutating func requestRepair(_ id: PartitionID, _ output: inout SchedulerOutput) throws {
        var repair = membership.repairs[id] ?? Membership.Repair()
        let peers = membership.peers
        let outgoing = try with(id) { replica -> (to: NodeID, RepairRequest)? in
            guard !replica.isAlone, let corruptRange = replica.corruptRange(repair) else {
                return nil
            }
            guard repair.failedResponses < Self.failedResponsesMax else {
                throw UnappliableEntry(partition: id, index: corruptRange.upperBound)
            }
            let own = replica.raft.id.node
            let members = replica.raft.configuration.members.map(\.node).filter { $0 != own }
            // The entries that add other members may come after the corruption.
            let others = members.isEmpty ? peers : members
            guard !others.isEmpty else { return nil }
            let request = RepairRequest(
                id,
                from: own,
                first: corruptRange.lowerBound,
                last: corruptRange.upperBound
            )
            return (others[repair.requestCount % others.count], request)
        }
        guard let (peer, request) = outgoing ?? nil else {
            membership.repairs[id] = nil
            return
        }
        repair.requestCount += 1
        membership.repairs[id] = repair
        output.peerMessages.append((peer, .repairRequest(request)))
    }

    mutating func take(_ request: RepairRequest, _ output: inout SchedulerOutput) {
        // A node that requests all entries is recovering from quorum loss and must not wait for a
        // node that has none.
        guard hasReplica(of: request.partition) || request.last != RepairRequest.end else {
            let none = RepairResponse(request.partition, [])
            return output.peerMessages.append((request.from, .repairResponse(none)))
        }
        let found = with(request.partition) { replica -> [Entry]? in
            let log = replica.raft.reader
            let last = request.last == RepairRequest.end ? log.lastIndex : request.last
            // Uncommitted entries may still be overwritten.
            guard request.last == RepairRequest.end || last <= replica.raft.commitIndex else {
                return nil
            }
            // The entries were trimmed, so no node will ever have them again.
            guard request.first >= log.firstIndex, request.first <= last else { return [] }
            return try? log.entries(request.first..<last.next, maxBytes: Self.repairBytesMax)
        }
        guard let entries = found ?? nil else { return }
        let isTruncated = with(request.partition) { request.first < $0.raft.reader.firstIndex }
        let response = RepairResponse(request.partition, entries, isTruncated: isTruncated == true)
        output.peerMessages.append((request.from, .repairResponse(response)))
    }

    mutating func take(_ response: RepairResponse) {
        // The replica gives up when the next request is due. Duplicate responses may arrive until
        // then.
        guard let repair = membership.repairs[response.partition],
            repair.failedResponses < Self.failedResponsesMax
        else { return }
        let rows = with(response.partition) { replica in
            // Backups may still need the entries, so the other replicas are asked first.
            response.isTruncated && repair.failedResponses >= Self.responsesBeforeTruncation
                ? replica.truncateCorruptEntries()
                : replica.applyRepair(with: response.entries, repair)
        }
        guard let rows = rows ?? nil else {
            membership.repairs[response.partition]?.failedResponses += 1
            return
        }
        membership.repairs[response.partition] = nil
        membership.pendingWrites.append(
            Membership.PendingWrite(partition: response.partition, rows: rows, watermark: nil)
        )
    }

    /// Completes the repairs written by batches up to `batch`, whose entries are now readable.
    mutating func finishRepairs(through batch: UInt64, _ output: inout SchedulerOutput) throws {
        while let first = membership.unsyncedRepairs.first, first.batch <= batch {
            membership.unsyncedRepairs.removeFirst()
            with(first.partition) { $0.resumeApplying() }
            touch(first.partition)
            // Continue with the next corrupt range, if any.
            try requestRepair(first.partition, &output)
        }
    }
}

extension PartitionReplica {
    /// Resumes applying entries, unless an unapplied entry is still corrupt.
    ///
    /// A lost write may have overwritten the entries that precede the corrupt one, so those may be
    /// stale. Only copies that match the hash chain on both sides can confirm them.
    mutating func resumeApplying() {
        raft.repaired()
        guard !isAlone, let next = raft.reader.log.corruptIndexes.first(where: { $0 > applied })
        else {
            return
        }
        raft.stopApplying(at: next)
    }

    /// Returns the first contiguous range of entries known to be corrupt. Each unusable response
    /// extends the range further backwards.
    fileprivate func corruptRange(_ repair: Membership.Repair) -> ClosedRange<LogIndex>? {
        let log = raft.reader.log
        let known = [raft.faultAt, raft.missedAt, log.corruptIndexes.first].compactMap { $0 }
        // A truncation may have removed the entry in the meantime.
        guard let first = known.first(where: { $0 >= log.firstIndex }) else { return nil }
        let corruptRange = log.corruptRange(from: first)
        let before = min(1 << repair.failedResponses - 1, first.raw - log.firstIndex.raw)
        return LogIndex(first.raw - before)...corruptRange.upperBound
    }

    /// Removes corrupt entries that no peer has any more by truncating the log up to the current
    /// Raft snapshot. Returns the rows to write, or `nil` if the snapshot does not cover them.
    fileprivate mutating func truncateCorruptEntries() -> WriteBatch? {
        guard let range = corruptRange(Membership.Repair()), range.upperBound <= snapshotIndex,
            snapshotIndex <= visible
        else { return nil }
        var batch = WriteBatch()
        let index = snapshotIndex
        do { try raft.reader.log.truncatePrefix(through: index, into: &batch) } catch { return nil }
        return batch
    }

    /// Replaces corrupt entries with copies. Returns the rows to write, or `nil` if the copies do
    /// not match the original entries.
    fileprivate mutating func applyRepair(
        with entries: [Entry],
        _ repair: Membership.Repair
    ) -> WriteBatch? {
        guard let first = entries.first?.index, let corruptRange = corruptRange(repair),
            corruptRange.contains(first)
        else { return nil }
        var batch = WriteBatch()
        do {
            var clock = try raft.reader.log.tail(at: first.previous).clock
            let records = try entries.map { entry in
                let record = try LogEntry(entry, after: clock)
                clock = record.clock
                return record
            }
            try raft.reader.log.repair(with: records, into: &batch)
        } catch { return nil }
        return batch
    }
}
