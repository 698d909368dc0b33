package import Encryption
package import Primitives

/// The signed index of the objects in a backup target and of how far the backup extends.
///
/// The nodes can read the manifest. Objects that no manifest lists are ignored. See
/// `Specs/Formats/Backup.md`.
package struct BackupManifest: Hashable, Sendable {
    /// The manifest that a snapshot taken at this point would have. Its clock is the time up to
    /// which the backup is complete.
    package var state: SnapshotManifest
    /// The restores that the cluster has undergone, oldest first.
    package var lineage: [RestorePoint]
    /// The term of the control partition's leader, which writes the backup. A deposed leader may
    /// still be writing, so manifests with a lower term have lower precedence.
    package var term: UInt64
    package var number: UInt64
    /// The complete base backups, oldest first.
    package var bases: [BaseBackup] = []
    /// The large objects of log entries. The small objects in `log` follow them.
    package var merged = BackupChain(.merged)
    package var log = BackupChain(.log)
    /// The index of each partition's last entry in the large objects. `ends` is the same for all
    /// objects.
    package var mergedEnds: [PartitionID: LogIndex] = [:]
    package var ends: [PartitionID: LogIndex] = [:]
    /// The total size of the log entries that have been written to this timeline, in bytes.
    package var logBytes: UInt64 = 0
    /// The interruption of the log that the next base backup will end. Until then, the time up to
    /// which the backup is complete does not advance.
    package var interruption: BackupInterruption?
    /// The length of the backup window, in days.
    package var windowDays: UInt64 = 0
    /// The time up to which expiry has advanced. It follows the writer's clock, but does not jump
    /// with it.
    package var expiryTime = WallTime.zero
    /// The key objects: a full copy of all keys, followed by the keys that were added since.
    package var keys = BackupChain(.keys)
    /// The superseded chains of `keys`. `replacedLog` is the same for `log`.
    package var replacedKeys: [Replaced] = []
    package var replacedLog: [Replaced] = []
    /// The points at which the cluster continued from a restore, oldest first.
    package var branches: [Branch] = []
    package var writerSummary = WriterSummary()
    package var files = Files()
    package var check = BackupCheckState()
    /// The newest audit checkpoint in the backup, as a signed note. Empty if there is none yet.
    package var checkpoint = ""
    /// The partitions that hold back `state.clock`, or nil if all partitions end at that time.
    package var stall: BackupStall?
    /// The fingerprint of the recovery key.
    package var recipient: KeyFingerprint
    package var writtenAt: WallTime

    /// A summary of the writer's data. A node must have this data to continue the backup.
    package struct WriterSummary: Hashable, Sendable {
        /// The number of keys in the key chain, including destroyed keys.
        package var keys: UInt64 = 0
        /// The timestamp of each partition's last entry, as listed in `ends`.
        package var clocks: [PartitionID: HybridTimestamp] = [:]
    }

    /// A superseded chain of objects and the time from which its retention is measured.
    package struct Replaced: Hashable, Sendable {
        package var chain: BackupChain
        package var at: WallTime
        package init(_ chain: BackupChain, at: WallTime) {
            self.chain = chain
            self.at = at
        }
    }

    /// A restore, with its random history ID and the point up to which data was restored.
    package struct RestorePoint: Hashable, Sendable {
        package var history: UInt64
        package var pointInTime: WallTime
        /// The index of each partition's last restored entry.
        package var ends: [PartitionID: LogIndex]
        package init(history: UInt64, pointInTime: WallTime, ends: [PartitionID: LogIndex]) {
            self.history = history
            self.pointInTime = pointInTime
            self.ends = ends
        }
    }

    /// A point at which the backup continued with a new timeline after a restore.
    package struct Branch: Hashable, Sendable {
        /// The time of the restore.
        package var at: WallTime
        /// The time up to which the earlier and the new timeline are identical.
        package var pointInTime: WallTime
        /// The backup of the earlier timeline. It has no branches and no replaced objects.
        package var earlier: BackupManifest
    }

    /// Moves the backup that was written before a restore to a new branch. This manifest then needs
    /// a base backup, and its log continues from the shared history.
    package mutating func branch(
        at common: CommonHistory,
        restoredAt: WallTime,
        lineage: [RestorePoint]
    ) {
        var earlier = self
        (earlier.branches, earlier.replacedKeys, earlier.replacedLog) = ([], [], [])
        earlier.check = BackupCheckState()
        if !bases.isEmpty {
            branches.append(
                Branch(at: restoredAt, pointInTime: common.pointInTime, earlier: earlier)
            )
        }
        self.lineage = lineage
        (bases, merged, log) = ([], merged.successor, log.successor)
        // A restore of the earlier timeline reads the later entries for revocations.
        ends.merge(common.ends, uniquingKeysWith: min)
        mergedEnds = ends
        (logBytes, checkpoint, stall, interruption) = (0, "", nil, nil)
        state.clock = .zero
    }

    /// Withdraws every claim to cover a time after `now`. A manifest that a thief has signed could
    /// otherwise direct the restore of a later time to a forged timeline.
    package mutating func limitTimes(to now: WallTime) {
        state.clock = min(state.clock, HybridTimestamp(now, counter: .max))
        expiryTime = min(expiryTime, now)
        branches = branches.map {
            Branch(at: min($0.at, now), pointInTime: min($0.pointInTime, now), earlier: $0.earlier)
        }
    }

    /// The backups of all timelines, oldest first. The last one is this manifest.
    package var timelines: [BackupManifest] { branches.map(\.earlier) + [self] }

    /// The chains of all objects that belong to the backup.
    package var chains: [BackupChain] {
        timelines.flatMap { $0.bases.map(\.chain) + [$0.merged, $0.log] } + [keys]
            + (replacedKeys + replacedLog).map(\.chain)
    }

    /// All objects that belong to the backup.
    package var objects: [BackupObject] { chains.flatMap(\.objects) }

    /// The sequence number of the timeline that wrote this manifest. Consecutive eras are separated
    /// by a restore.
    package var era: UInt64 { term >> 32 }
    package static func firstTerm(of era: UInt64) -> UInt64 { era << 32 }

    /// The history that two clusters share after restores caused them to diverge.
    package struct CommonHistory: Hashable, Sendable {
        package var pointInTime = WallTime.distantFuture
        /// The last shared entry of each partition. A partition that is not listed is shared
        /// completely.
        package var ends: [PartitionID: LogIndex] = [:]
        package init() {}
    }

    /// Returns the history that two lineages share, or nil if `own` is a strict prefix of `other`.
    package static func common(_ own: [RestorePoint], _ other: [RestorePoint]) -> CommonHistory? {
        let shared = zip(own, other).prefix { $0.history == $1.history }.count
        guard shared < own.count || own.count == other.count else { return nil }
        var common = CommonHistory()
        for restored in own[shared...] + other[shared...] {
            common.pointInTime = min(common.pointInTime, restored.pointInTime)
            for (partition, last) in restored.ends {
                common.ends[partition] = min(common.ends[partition] ?? last, last)
            }
        }
        return common
    }

    package init(
        _ state: SnapshotManifest,
        lineage: [RestorePoint],
        term: UInt64,
        number: UInt64,
        recipient: KeyFingerprint,
        writtenAt: WallTime
    ) {
        self.state = state
        self.lineage = lineage
        self.term = term
        self.number = number
        self.recipient = recipient
        self.writtenAt = writtenAt
    }
}

extension BackupManifest.Files {
    package init(waiting: Int, since: WallTime) {
        self.waiting = UInt64(waiting)
        self.since = since
    }
}
