package import Primitives

/// A period of a backup's history to which no exact restore is possible.
package struct BackupGap: Hashable, Sendable {
    package let period: Range<WallTime>
    /// Whether the cause is a lost object. Otherwise, the backup was interrupted.
    package let isDamage: Bool
}

extension BackupManifest {
    /// Returns the periods that cannot be restored, oldest first.
    ///
    /// A manifest does not record the times of log objects. The period of a lost one therefore
    /// extends from the base backup before it to the next one.
    ///
    /// - Parameter beginning: The time of the cluster's first log entry, if it is known.
    package func gaps(notBefore beginning: WallTime?) -> [BackupGap] {
        let written = restorableTimes(after: BackupCheckState())
        guard let first = written.ranges.first?.lowerBound else { return [] }
        let history = Self.times(from: start(first, notBefore: beginning), to: state.clock.wallTime)
        let interrupted = history.subtracting(written)
        let damaged = history.intersection(written).subtracting(restorableTimes(after: check))
        var gaps = interrupted.ranges.map { BackupGap(period: $0, isDamage: false) }
        gaps += damaged.ranges.map { BackupGap(period: $0, isDamage: true) }
        return gaps.sorted { $0.period.lowerBound < $1.period.lowerBound }
    }

    /// Returns the time to show for the earliest restorable time, which is zero if the backup has
    /// the whole history. If the cluster's `beginning` is unknown, the time of the first base
    /// backup replaces it.
    package func start(_ earliest: WallTime, notBefore beginning: WallTime?) -> WallTime {
        if let beginning { return max(earliest, beginning) }
        return earliest > .zero ? earliest : timelines.first?.bases.first?.takenAt ?? .zero
    }

    private static func times(from start: WallTime, to end: WallTime) -> RangeSet<WallTime> {
        start < end ? RangeSet(start..<end) : RangeSet()
    }

    /// Returns the times that any timeline can restore without the objects that `check` has lost.
    private func restorableTimes(after check: BackupCheckState) -> RangeSet<WallTime> {
        var result = RangeSet<WallTime>()
        for (index, timeline) in timelines.enumerated() {
            var covered = timeline.coveredTimes(after: check)
            if index > 0 {
                // The times that a restore has undone exist only in the earlier timeline.
                let branch = branches[index - 1]
                result.subtract(Self.times(from: branch.at, to: .distantFuture))
                covered.subtract(Self.times(from: branch.pointInTime, to: branch.at))
            }
            result.formUnion(covered)
        }
        return result
    }

    /// Returns the times that the base backups of this timeline reach through an unbroken log.
    private func coveredTimes(after check: BackupCheckState) -> RangeSet<WallTime> {
        var covered = RangeSet<WallTime>()
        var (reach, mergedEnd) = (WallTime.distantFuture, merged.last + 1)
        if check.hasLost(in: log), let newest = bases.last { reach = newest.takenAt }
        for base in bases.reversed() {
            let following = min(base.firstMerged, mergedEnd)..<mergedEnd
            if check.hasLost(.merged, in: following) { reach = min(reach, base.takenAt) }
            if !check.hasLost(in: base.chain) {
                covered.formUnion(Self.times(from: base.earliest.wallTime, to: reach))
            }
            if let interruption = base.interruption { reach = interruption.after.wallTime }
            mergedEnd = base.firstMerged
        }
        return covered
    }
}
