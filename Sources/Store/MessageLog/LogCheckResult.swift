internal import KeyValue
package import Primitives

/// The result of checking a partition's log at startup, which determines whether the replica may
/// vote and acknowledge entries.
package enum LogCheckResult: Equatable, Sendable, CustomStringConvertible {
    /// The log contains everything that the watermark records.
    case clean
    /// The end of the log is intact, but earlier entries are corrupt.
    ///
    /// The replica votes and acknowledges entries, but returns an error for the corrupt entries and
    /// does not campaign while one of them is unapplied. A repair or an accepted loss makes the log
    /// clean.
    case corruptEntries([LogIndex])
    /// The log has lost acknowledged writes.
    ///
    /// The replica does not vote, campaign or acknowledge until it is rebuilt under a new replica
    /// ID or, if it has no peer, until the loss is accepted.
    case durabilityViolation(DurabilityViolation)

    package var description: String {
        switch self {
        case .clean: "the log is intact"
        case .corruptEntries(let indexes):
            "corrupt log entries: " + indexes.map { "\($0)" }.joined(separator: ", ")
        case .durabilityViolation(let cause): cause.description
        }
    }
}

/// The evidence that a replica has lost acknowledged writes.
package enum DurabilityViolation: Equatable, Sendable, CustomStringConvertible {
    /// The database exists, but the watermark does not.
    case watermarkMissing
    case endMissing(have: LogIndex, acknowledged: LogIndex)
    /// The entry at the watermark's index has a different chain value.
    case endDiffers(LogIndex)
    case termOlder(have: Term, acknowledged: Term)
    /// The stored term is lower than that of the last entry. A term is written before any of its
    /// entries, so the hard state has regressed.
    case termBehindLog(have: Term, log: Term)
    /// The stored vote differs from the watermark's vote in the same term.
    case voteDiffers
    case replicaOlder(have: ReplicaID, acknowledged: ReplicaID)
    /// The last entry, the base row or the hard state row is corrupt.
    case endCorrupt(String)

    package var description: String {
        switch self {
        case .watermarkMissing: "the log exists, but its durability watermark is missing"
        case .endMissing(let have, let acknowledged):
            "the log ends at entry \(have), but entries up to \(acknowledged) were acknowledged"
        case .endDiffers(let index):
            "log entry \(index) differs from the entry that was acknowledged"
        case .termOlder(let have, let acknowledged):
            "the stored term is \(have), but the durability watermark has term \(acknowledged)"
        case .termBehindLog(let have, let log):
            "the stored term is \(have), but the log contains an entry of term \(log)"
        case .voteDiffers: "the stored vote differs from the vote in the durability watermark"
        case .replicaOlder(let have, let acknowledged):
            "the stored replica ID is \(have), but the durability watermark has replica ID "
                + "\(acknowledged)"
        case .endCorrupt(let reason): "the end of the log is corrupt: \(reason)"
        }
    }
}

extension MessageLog {
    /// Compares the stored log with the watermark, and returns nil if nothing is missing.
    ///
    /// The watermark lags, so the log may be ahead of it but never behind. A log that has been
    /// truncated since (`cuts` is higher) may be shorter than the watermark states. Any other log
    /// may only have grown.
    func durabilityViolation(against watermark: WatermarkEntry?) -> DurabilityViolation? {
        guard let watermark else {
            let fresh = isEmpty && base.index == .zero && hardState == LogHardState()
            return fresh ? nil : .watermarkMissing
        }
        let acknowledged = watermark.hardState
        if hardState.replica < acknowledged.replica {
            return .replicaOlder(have: hardState.replica, acknowledged: acknowledged.replica)
        }
        // A new replica starts empty, and the watermark describes its predecessor.
        if hardState.replica > acknowledged.replica { return nil }
        if hardState.term < acknowledged.term {
            return .termOlder(have: hardState.term, acknowledged: acknowledged.term)
        }
        if hardState.term == acknowledged.term, acknowledged.vote != .none,
            hardState.vote != acknowledged.vote
        {
            return .voteDiffers
        }
        if hardState.cuts > acknowledged.cuts { return nil }
        if hardState.cuts < acknowledged.cuts || lastIndex < watermark.lastIndex {
            return .endMissing(have: lastIndex, acknowledged: watermark.lastIndex)
        }
        // The log was trimmed since. A base beyond the watermark proves that the log had reached
        // it.
        if base.index > watermark.lastIndex { return nil }
        // Verification reports a corrupt entry at this index separately.
        guard let chain = try? chain(at: watermark.lastIndex) else { return nil }
        return chain == watermark.chain ? nil : .endDiffers(watermark.lastIndex)
    }

    /// An inconsistency within the log itself. The hard state is written with or before the entries
    /// that it describes.
    var selfContradiction: DurabilityViolation? {
        if tail.term > hardState.term {
            return .termBehindLog(have: hardState.term, log: tail.term)
        }
        return committed > lastIndex ? .endMissing(have: lastIndex, acknowledged: committed) : nil
    }

    /// Compares the log with the applied index. Only durable entries are applied, so the applied
    /// index also acts as a watermark.
    func durabilityViolation(applied: LogIndex) -> DurabilityViolation? {
        applied > lastIndex ? .endMissing(have: lastIndex, acknowledged: applied) : nil
    }
}
