import KeyValue
import MessageLog
import Partitions
import Primitives
import Raft

/// How disks from before the audit partition get it (decision 0007): each node's replica begins as a twin of its replica of
/// the control plane, with the same ID, term, vote and changes of members, and without facts. Together the twins are a
/// group that could have come about, whichever nodes start when, so nobody has to agree on anything first.
extension Node {
    /// The audit partition's first log and the rows that store it. Nil where it ever had one here, and where the control
    /// plane's cannot be read: then it is lost like any other.
    func lateAuditLog(
        beside logs: [PartitionID: RecoveredLog],
        _ recovery: LogRecovery<Store, Store>
    ) throws -> (log: MessageLog, rows: WriteBatch)? {
        // Where the mark or rows know of a replica, its empty log is not among these.
        guard settings.predatesAudit, var log = logs[.audit]?.log, log.isUnclaimed,
            let control = logs[.control]?.log, !control.isUnclaimed
        else { return nil }
        let own = control.hardState
        var entries: [LogEntry] = []
        if settings.peers.isEmpty, let group = try recovery.group(of: .control),
            group.members.members == [own.replica]
        {
            // Nothing has to fit another node's log, so damage in the control plane's is no obstacle.
            let first = LogEntry(
                term: Term(1),
                index: LogIndex(1),
                kind: .incarnationBegun,
                clock: control.tail.clock,
                body: IncarnationBegun(group).encoded
            )
            entries = [first]
            log.noteCommitted(first.index)
        } else {
            do { entries = try Self.withoutFacts(control) } catch LogError.damaged { return nil }
            log.noteCommitted(max(control.committed, try recovery.applied(.control)))
        }
        var rows = WriteBatch()
        log.setHardState(term: own.term, vote: own.vote, replica: own.replica, into: &rows)
        try log.append(entries, into: &rows)
        return (log, rows)
    }

    private static func withoutFacts(_ log: MessageLog) throws -> [LogEntry] {
        var clock = HybridTimestamp.zero
        return try stride(from: 1, through: log.lastIndex.raw, by: 1).map { index in
            let entry = try log.record(at: LogIndex(index)).entry
            // All others travel bare, and so have the clock of the one before.
            if entry.kind == .incarnationBegun { clock = entry.clock }
            let namesMembers = [.incarnationBegun, .change, .changes].contains(entry.kind)
            return LogEntry(
                term: entry.term,
                index: entry.index,
                kind: namesMembers ? entry.kind : .facts,
                clock: clock,
                body: namesMembers ? entry.body : []
            )
        }
    }
}
