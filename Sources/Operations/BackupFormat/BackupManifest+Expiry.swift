package import Primitives

/// The rules for when a base backup is written and when objects expire.
extension BackupManifest {
    /// The maximum number of base backups per timeline, apart from those that ended an
    /// interruption.
    private static let basesMax = 64
    /// The smallest saving for which a base backup is written early, in bytes.
    private static let savingMin: UInt64 = 32 << 10

    /// Whether the backup cannot advance until a base backup is complete.
    package var needsBase: Bool { bases.isEmpty || interruption != nil }

    /// Returns whether the newest base backup is too old.
    package func isBaseOutdated(in window: BackupWindow, at now: WallTime) -> Bool {
        guard let taken = bases.last?.takenAt else { return true }
        // A base backup from the future was written while the clock was wrong.
        let distance = max(now, taken).milliseconds(since: min(now, taken))
        return distance >= window.baseInterval
    }

    /// The size of a new base backup below which it makes a restore clearly faster, in bytes. A
    /// restore from the newest base backup then reads more than 1.3 times as much.
    package var worthwhileBaseBytes: UInt64 {
        guard let base = bases.last else { return 0 }
        let read = base.byteCount + logBytes - min(logBytes, base.logBytes)
        return min(read * 10 / 13, read - min(read, Self.savingMin))
    }

    /// Adds a complete base backup, which ends any interruption.
    package mutating func add(_ base: BaseBackup) {
        var base = base
        base.interruption = interruption.take()
        bases.append(base)
        // The log continues across base backups, so one in the middle only saves time. A running
        // restore may be reading either of the last two.
        guard bases.count > Self.basesMax else { return }
        func interval(around index: Int) -> UInt64 {
            let (before, after) = (bases[index - 1].takenAt, bases[index + 1].takenAt)
            return max(before, after).milliseconds(since: before)
        }
        let redundant = (1..<bases.count - 2).filter { bases[$0].interruption == nil }
        if let index = redundant.min(by: { interval(around: $0) < interval(around: $1) }) {
            bases.remove(at: index)
        }
    }

    /// Records that the entries of the small objects are now in `merged`.
    package mutating func retireSmallObjects(in window: BackupWindow, at now: WallTime) {
        defer { (log, mergedEnds) = (log.successor, ends) }
        // Chains of the same hour are joined, so that frequent merges do not enlarge the manifest.
        let hour = max(window.day / 24, 1)
        guard var last = replacedLog.last, last.chain.last + 1 == log.first,
            last.at.milliseconds / hour == now.milliseconds / hour
        else { return replacedLog.append(Replaced(log, at: now)) }
        for object in log.objects { last.chain.add(object) }
        replacedLog[replacedLog.count - 1] = Replaced(last.chain, at: now)
    }

    /// Moves `expiryTime` towards `now` and returns the time by which to judge expiry.
    ///
    /// - Parameter stepMax: The largest step, in milliseconds. It keeps a clock that jumps ahead
    ///   from expiring the whole window at once.
    package mutating func advanceExpiryTime(to now: WallTime, stepMax: UInt64) -> WallTime {
        let limit = expiryTime == .zero ? now : expiryTime.adding(milliseconds: stepMax)
        expiryTime = max(expiryTime, min(now, limit))
        return min(now, expiryTime)
    }

    /// Removes everything that a restore within the window does not need. The newest base backup is
    /// never removed.
    package mutating func expire(outside window: BackupWindow, at now: WallTime) {
        windowDays = window.days
        replacedKeys.removeAll { window.isOlder($0.at, thanDays: BackupWindow.keyDays, at: now) }
        replacedLog.removeAll {
            window.isOlder($0.at, thanDays: BackupWindow.smallObjectDays, at: now)
        }
        guard !bases.isEmpty else { return }
        var days = branches.map(window.days(of:))
        while let branch = branches.first, window.isOlder(branch.at, thanDays: days[0], at: now) {
            branches.removeFirst()
            days.removeFirst()
            if branches.isEmpty {
                forgetTimes(before: branch.at)
            } else {
                branches[0].earlier.forgetTimes(before: branch.at)
            }
        }
        // A restore reads the logs of all later timelines for revocations, so only the oldest
        // timeline is shortened.
        if let oldest = days.first {
            branches[0].earlier.expireBases(olderThanDays: oldest, in: window, at: now)
        } else {
            expireBases(olderThanDays: window.days, in: window, at: now)
        }
    }

    /// Makes the times before a restore unavailable, once the timeline that covered them has
    /// expired.
    private mutating func forgetTimes(before time: WallTime) {
        let start = min(HybridTimestamp(time), latestClock)
        for index in bases.indices { bases[index].earliest = max(bases[index].earliest, start) }
    }

    private mutating func expireBases(
        olderThanDays days: UInt64,
        in window: BackupWindow,
        at now: WallTime
    ) {
        let kept = bases.lastIndex {
            window.isOlder(max($0.takenAt, $0.earliest.wallTime), thanDays: days, at: now)
        }
        bases.removeFirst(kept ?? 0)
        if let oldest = bases.first { merged.removeObjects(before: oldest.firstMerged) }
    }

    /// The earliest point in time that can be restored, or nil if there is no base backup. It is
    /// zero if the backup contains the whole history.
    package var earliestClock: HybridTimestamp? {
        let bases = timelines.first?.bases ?? []
        let intact = bases.filter { !$0.chain.objects.contains(where: check.isLost) }
        return (intact.isEmpty ? bases : intact).map(\.earliest).min()
    }
}
