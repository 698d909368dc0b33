import Encryption
import Homeserver
import MessageLog
import Primitives
import Raft

/// The leader's decisions about Raft snapshots. They depend only on the rows and on the replicas'
/// reports, so a new leader continues where the previous one stopped.
extension PartitionReplica {
    /// The time without further expiry after which the expired rows cause a snapshot (2 s).
    private static var expiryPauseTicks: UInt64 { 20 }
    /// The time that the replicas have to report a snapshot before a new one can replace it (5 s).
    private static var agreementTicks: UInt64 { 50 }
    /// The longest time for which a replica that is still writing delays a new snapshot (1 h).
    private static var writingTicksMax: UInt64 { 36_000 }
    /// The minimum time before a snapshot is repeated for a replica that missed it (2 s).
    private static var repeatTicks: UInt64 { 20 }
    /// A repeat waits one more tick for this many bytes of the last snapshot, so that a node in a
    /// crash loop does not keep the other nodes busy.
    private static var repeatBytesPerTick: UInt64 { 256 << 10 }

    /// Whether this replica has proposed a snapshot entry that its rows do not reflect yet.
    var awaitsSnapshotEntry: Bool {
        guard let proposed = snapshotting.proposed else { return false }
        return proposed.term == leaderTerm && proposed.index > snapshotting.rows.index
    }

    /// Whether this replica leads and may propose a snapshot entry now.
    var decidesSnapshots: Bool { isReady && raft.acceptsProposals && !awaitsSnapshotEntry }

    /// Returns the fact that seals the last snapshot, once a majority of the voters have reported
    /// the same digest.
    ///
    /// - Parameter reports: The reports about that snapshot, including this replica's.
    mutating func seal(_ reports: [SnapshotReport.Replica], _ tick: UInt64) -> SnapshotSealed? {
        guard !snapshotting.rows.snapshot.isSealed else { return nil }
        let members = raft.configuration
        var digests: Set<Digest> = []
        for report in reports {
            guard case .written(let digest, let byteCount) = report.progress else { continue }
            digests.insert(digest)
            let agreeing = reports.filter { $0.progress == report.progress }.map(\.id)
            let isAgreed = [members.voters, members.outgoingVoters].allSatisfy { voters in
                voters.isEmpty || 2 * voters.count { agreeing.contains($0) } > voters.count
            }
            if isAgreed {
                return SnapshotSealed(index: report.index, digest: digest, byteCount: byteCount)
            }
        }
        // Without a majority, no replica can tell that it is the one that differs.
        if digests.count > 1, tick - snapshotting.rows.dueTick >= Self.agreementTicks,
            !reports.contains(where: { $0.progress == .writing })
        {
            snapshotting.problem = .diverged
        }
        return nil
    }

    /// Returns whether the partition needs a new snapshot.
    ///
    /// - Parameter reports: The reports about the last snapshot, including this replica's.
    /// - Parameter limitsLog: Whether the size of the log is a reason for a snapshot.
    mutating func isSnapshotDue(
        _ reports: [SnapshotReport.Replica],
        limitsLog: Bool,
        _ settings: SnapshotSettings,
        _ reading: ClockReading
    ) -> Bool {
        let rows = snapshotting.rows
        let last = rows.snapshot
        let age = reading.tick - rows.dueTick
        // A new snapshot makes the replicas abandon the previous one.
        let isWriting = reports.contains { $0.progress == .writing }
        if isWriting, age < Self.writingTicksMax { return false }
        if reports.contains(where: { $0.progress == .missed }) {
            let pause = Self.repeatTicks + last.byteCount / Self.repeatBytesPerTick
            if age >= min(pause, settings.pauseTicksMax) { return true }
        }
        if last.index > .zero, !last.isSealed, age < Self.agreementTicks { return false }
        let logBytesMin = UInt64(settings.logBytes)
        if limitsLog, snapshotting.logBytes ?? 0 > max(logBytesMin, last.byteCount / 2) {
            return true
        }
        if last.expiredBytes > max(logBytesMin, last.byteCount) / 8,
            reading.tick - rows.expiryTick >= Self.expiryPauseTicks
        {
            return true
        }
        // The entry that sealed the last snapshot is not a change.
        guard rows.index > (last.isSealed ? last.index.next : last.index) else {
            // Faulty hardware can change a row without any entry.
            return !isAlone
                && reading.isAtLeast(seconds: settings.comparisonSeconds, from: last.time)
        }
        let since = last.index > .zero ? last.time : firstEntryTime()
        return reading.isAtLeast(seconds: settings.intervalSeconds, from: since)
    }

    /// Returns the time of the first entry of a log that has never been truncated.
    mutating func firstEntryTime() -> WallTime {
        if let known = snapshotting.firstEntryTime { return known }
        let first = try? raft.reader.log.tail(at: raft.reader.log.firstIndex)
        let time = first?.clock.wallTime ?? .zero
        snapshotting.firstEntryTime = time
        return time
    }

    /// Proposes an entry that contains only a snapshot fact.
    mutating func propose(
        snapshotFact fact: Fact,
        _ reading: ClockReading,
        into output: inout SchedulerOutput
    ) throws {
        let next = raft.last.index.next
        let proposal = Proposal(facts: [fact], result: .done, tokens: [])
        try propose(proposal, at: next, reading, into: &output)
        if raft.last.index == next { snapshotting.proposed = (raft.term, next) }
    }
}

extension ClockReading {
    /// Returns whether `time` is at least `seconds` away. A time in the future counts too, because
    /// a clock that was once wrong must not postpone a deadline indefinitely.
    func isAtLeast(seconds: Int, from time: WallTime) -> Bool {
        max(wallTime, time).milliseconds(since: min(wallTime, time)) >= UInt64(seconds) * 1_000
    }
}
