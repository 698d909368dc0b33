import Platform
package import Primitives

/// The objects that a restore to one point in time reads.
package struct BackupReadPlan: Sendable {
    /// The manifest of the timeline to which the point in time belongs.
    let timeline: BackupManifest
    /// The index in the timeline's `bases` of the base backup from which the restore starts.
    package let baseIndex: Int
    private let keys: BackupChain
    private let laterTimelines: [BackupManifest]
    /// The number of the timeline's keys that the newest key objects must contain.
    private(set) var keyCountMin: UInt64 = 0

    /// Chooses the newest base backup that covers a point in time.
    ///
    /// - Parameter last: The newest manifest of the target.
    /// - Parameter pointInTime: The time to restore, or nil for the end of the backup.
    /// - Parameter damaged: Objects whose base backups must not be used.
    /// - Parameter keysTime: A time that the base backup should precede if possible, so that its
    ///   rows contain the files that were purged later.
    /// - Throws: `ArchiveError.outsideWindow` if no base backup covers the time.
    package init(
        _ last: BackupManifest,
        at pointInTime: HybridTimestamp?,
        avoiding damaged: Set<BackupObject> = [],
        before keysTime: WallTime? = nil
    ) throws {
        guard last.state.clock > .zero, !last.bases.isEmpty else {
            throw ArchiveError.corrupt("the first backup to this target did not complete")
        }
        let timelines = last.timelines
        let index = pointInTime.flatMap(last.branch(containing:)) ?? last.branches.count
        timeline = timelines[index]
        laterTimelines = Array(timelines[(index + 1)...])
        let newest = try timeline.base(for: pointInTime, earliest: last.earliestClock ?? .zero)
        let bases = timeline.bases
        // The log connects an older base backup to a newer one unless it was interrupted.
        let oldest = bases[...newest].lastIndex { $0.interruption != nil } ?? 0
        let usable = (oldest...newest).filter {
            bases[$0].earliest <= pointInTime ?? bases[$0].earliest
                && damaged.isDisjoint(with: bases[$0].chain.objects)
        }
        let preferred = usable.last { bases[$0].earliest.wallTime <= keysTime ?? .distantFuture }
        guard let chosen = preferred ?? usable.first else {
            throw ArchiveError.corrupt("no intact base backup covers the restore point")
        }
        baseIndex = chosen
        // The keys of an earlier timeline are deleted after a week, because they include keys that
        // were destroyed since. The newest key objects normally contain all the others.
        let own = timeline.keys
        let isKept = index == last.branches.count || last.replacedKeys.contains { $0.chain == own }
        keys = isKept ? own : last.keys
        if !isKept, let pointInTime, pointInTime.wallTime > last.branches[index].pointInTime {
            keyCountMin = timeline.writerSummary.keys
        }
    }

    /// Whether a restore ended the timeline.
    package var isSuperseded: Bool { !laterTimelines.isEmpty }

    /// The objects of the timeline, in the order in which they are read.
    package var objects: [BackupObject] {
        let base = timeline.bases[baseIndex]
        var merged = timeline.merged
        merged.removeObjects(before: base.firstMerged)
        return [keys, base.chain, merged, timeline.log].flatMap(\.objects)
    }

    /// The log objects of later timelines. They are read only to find users who have lost access.
    package var laterObjects: [BackupObject] {
        laterTimelines.flatMap { $0.merged.objects + $0.log.objects }
    }

    /// Whether the timeline's log is interrupted between this base backup and a later one.
    var isInterruptedLater: Bool {
        timeline.bases[(baseIndex + 1)...].contains { $0.interruption != nil }
    }

    /// The partitions of which entries after the point in time are missing.
    package var partitionsWithGaps: Set<PartitionID> {
        let bases = Array(timeline.bases[(baseIndex + 1)...]) + laterTimelines.flatMap(\.bases)
        let open = ([timeline] + laterTimelines).compactMap(\.interruption)
        return Set((bases.compactMap(\.interruption) + open).flatMap(\.partitions))
    }
}

extension BackupManifest {
    /// Returns the index of the branch whose earlier timeline is read for a point in time, or nil
    /// for the current timeline.
    fileprivate func branch(containing time: HybridTimestamp) -> Int? {
        let timelines = timelines
        return branches.indices.first { index in
            let branch = branches[index]
            guard time.wallTime <= branch.pointInTime else { return time.wallTime < branch.at }
            // Both timelines are identical at this time, and the later one is faster to restore.
            return time <= branch.earlier.latestClock
                && !timelines[index + 1].bases.contains { $0.earliest <= time }
        }
    }

    /// Returns the index of the newest base backup from which a point in time can be restored.
    fileprivate func base(for time: HybridTimestamp?, earliest: HybridTimestamp) throws -> Int {
        guard let time else { return bases.count - 1 }
        let index = bases.lastIndex { $0.earliest <= time }
        let following = bases[((index ?? -1) + 1)...]
        // A time is given in whole seconds, so the second in which the backup ended is valid.
        let second = time.wallTime.subtracting(milliseconds: 999)
        let isInterrupted = following.contains { base in
            base.interruption.map { $0.after.wallTime < second } ?? false
        }
        if let index, !isInterrupted { return index }
        guard time >= earliest, let next = following.first else {
            throw ArchiveError.outsideWindow(
                "the time is before the backup window; specify \(utc(earliest.wallTime)) or a "
                    + "later time"
            )
        }
        throw ArchiveError.outsideWindow(
            "the backup was interrupted at that time; specify an earlier time, or "
                + "\(utc(next.earliest.wallTime)) or a later time"
        )
    }
}
