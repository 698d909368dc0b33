import Backups
import Encryption
import Homeserver
import KeyFiles
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import NodeRuntime
import Partitions
import Primitives
import RocksKeyValue
import Platform

/// A writer that copies a backup into the logs of a new node, up to a point in time.
///
/// Revocations after that time are applied again: a deactivated account stays deactivated, a
/// signed-out device stays signed out, and a replaced password stays invalid. One-time keys are
/// voided because they may have been claimed since, and their devices upload new ones.
struct RestoredLogs {
    private static let batchBytes = 4 << 20
    /// An upper bound on the key partition entries that can follow the last restored one.
    private static let lostEntriesMax = 1 << 20
    /// The maximum number of keys in one log entry.
    private static let keysMax = 128

    private let manifest: SnapshotManifest
    private let store: RocksKeyValueStore
    private let wrapper: WrapKey
    private var restoration: Restoration
    private var batch = WriteBatch()
    private var keyLog: MessageLog?
    private var keys: [SnapshotKey] = []
    private var logs: [PartitionID: MessageLog] = [:]
    /// The revocations after the restore point: the last of each kind for each account and device.
    private var revocations: [PartitionID: [ByteString: Fact]] = [:]
    /// The devices that published one-time keys, by user.
    private var devices: [PartitionID: [UserID: [DeviceID: OneTimeKeysVoided.Device]]] = [:]
    private var roles = RestoredRoles()
    private var ipRules = RestoredIPRules()
    private var backupTargets: Set<ByteString> = []
    private let end: HybridTimestamp
    private(set) var records: UInt64 = 0
    /// The end of the committed entries, or nil if all restored entries were committed.
    var agreed: AgreedEnd?
    /// The IDs of destroyed keys that are restored. `revivedOwners` lists the users and rooms that
    /// become readable again.
    var revived: Set<UInt64> = []
    private(set) var revivedOwners: [ByteString] = []
    /// The number of corrupt uploaded files.
    var corruptFiles = 0
    var audit = AuditRestoreState()

    init(
        _ manifest: SnapshotManifest,
        until end: HybridTimestamp,
        in store: RocksKeyValueStore,
        under wrapper: WrapKey
    ) {
        var manifest = manifest
        // The original cluster, or another one restored from the same backup, may have allocated
        // further key IDs.
        let jitter = Entropy.bytes(4).reduce(0) { $0 << 8 | Int($1) } % Self.lostEntriesMax
        let floor = numbersFloor(
            at: manifest.keyLogEnd.advanced(by: Self.lostEntriesMax + jitter)
        )
        manifest.nextKeyID = max(manifest.nextKeyID, floor + 1)
        self.manifest = manifest
        self.end = end
        self.store = store
        self.wrapper = wrapper
        // This machine's clock may be behind the cluster's clock.
        let now = HybridTimestamp(WallTime.now)
        restoration = Restoration(
            Timeline(cluster: manifest.cluster, number: manifest.timelineNumber + 1),
            as: NodeID(manifest.lastNode.raw + 1),
            clock: max(now, HybridTimestamp(max(manifest.clock, end).raw + 1))
        )
    }

    // MARK: =

    mutating func take(_ more: [SnapshotKey]) throws {
        keys += more
        while keys.count > Self.keysMax {
            try rewrap(Array(keys.prefix(Self.keysMax)), isLast: false)
            keys.removeFirst(Self.keysMax)
            if batch.byteSize > Self.batchBytes { try write() }
        }
    }

    private mutating func rewrap(_ keys: [SnapshotKey], isLast: Bool) throws {
        var fact = KeysRewrapped(
            epoch: wrapper.epoch.number,
            through: isLast ? manifest.nextKeyID - 1 : keys.last?.id ?? 0,
            isLast: isLast,
            keys: [],
            destroyed: []
        )
        for key in keys {
            guard let live = key.live else {
                fact.destroyed.append(key.id..<key.id + 1)
                continue
            }
            let header = WrappedHeader(
                kind: live.kind,
                id: KeyID(key.id),
                keyEpoch: live.epoch,
                wrapEpoch: wrapper.epoch
            )
            let wrapped = KeyWrap.wrap(
                live.secret,
                as: header,
                with: wrapper.key,
                nonce: Entropy.bytes(Cipher.nonceCount)
            )
            fact.keys.append(KeysRewrapped.Key(id: key.id, wrapped: wrapped))
        }
        var log =
            try keyLog
            ?? restoration.beginKeys(
                in: store,
                behind: manifest.keyLogEnd,
                epoch: wrapper.epoch.number,
                nextKeyID: manifest.nextKeyID,
                into: &batch
            )
        try restoration.appendRewrapped(fact, in: &log, into: &batch)
        keyLog = log
    }

    // MARK: Log entries

    private mutating func append(_ entries: ArraySlice<LogEntry>, to partition: PartitionID) throws
    {
        guard !entries.isEmpty else { return }
        var log = logs[partition] ?? restoration.begin(partition, in: store, into: &batch)
        try log.append(entries.map(Self.withoutLosses), into: &batch)
        logs[partition] = log
        records += UInt64(entries.count)
    }

    /// Copies the audit partition's log, and collects pending audit entries from other partitions.
    /// It reads the newest timeline to its end.
    mutating func takeAudit(from entries: [LogEntry], of partition: PartitionID) throws {
        for entry in entries { try audit.pending.take(entry, of: partition) }
        if partition == .audit { try append(entries[...], to: partition) }
        if batch.byteSize > Self.batchBytes { try write() }
    }

    mutating func take(_ entries: [LogEntry], of partition: PartitionID) throws {
        // Timestamps never decrease within a log.
        let kept = entries.prefix { $0.clock <= end }
        try noteRoles(in: kept, of: partition)
        try append(kept, to: partition)
        if !revived.isEmpty { try noteRevived(in: kept) }
        if partition == .control {
            try noteTargets(in: kept)
        } else {
            try noteDevices(in: kept, of: partition)
        }
        try noteRevocations(in: entries[kept.endIndex...], of: partition)
        if batch.byteSize > Self.batchBytes { try write() }
    }

    /// Collects revocations from a later timeline, whose restore is being undone.
    mutating func noteLater(_ entries: [LogEntry], of partition: PartitionID) throws {
        try noteRevocations(in: entries[...], of: partition)
    }

    /// Collects the backup targets, which stay disabled until an administrator starts them again.
    private mutating func noteTargets(in entries: ArraySlice<LogEntry>) throws {
        for entry in entries {
            for case .backupPlanSet(let fact) in try entry.facts {
                backupTargets.insert(ByteString(fact.target))
            }
        }
    }

    private mutating func noteRoles(
        in entries: ArraySlice<LogEntry>,
        of partition: PartitionID
    ) throws {
        for entry in entries
        where partition == .control || EntryBody.firstKind(of: entry.body) == AccountCreated.kind {
            for fact in try entry.facts {
                roles.keep(fact)
                ipRules.add(fact, isKept: true)
            }
        }
    }

    private mutating func noteDevices(
        in entries: ArraySlice<LogEntry>,
        of partition: PartitionID
    ) throws {
        // Most entries are messages and need not be decoded. A dehydrated device replaces an
        // earlier one.
        let kinds = [DeviceKeysUploaded.kind, DehydratedDeviceSet.kind, DevicesRemoved.kind]
        for entry in entries where entry.kind == .facts && !entry.isBlank {
            guard let kind = EntryBody.firstKind(of: entry.body), kinds.contains(kind) else {
                continue
            }
            for case .deviceKeysUploaded(let fact) in try entry.facts {
                let id = fact.deviceID
                let known = devices[partition]?[fact.userID]?[id]
                devices[partition, default: [:]][fact.userID, default: [:]][id] =
                    .init(id, last: fact.oneTime.last ?? known?.last)
            }
        }
    }

    private mutating func noteRevived(in entries: ArraySlice<LogEntry>) throws {
        for entry in entries {
            for fact in try entry.facts {
                switch fact {
                case .accountCreated(let one) where revived.contains(one.keyID):
                    revivedOwners.append(ByteString(one.userID))
                case .roomCreated(let one) where revived.contains(one.keyID):
                    revivedOwners.append(ByteString(one.roomID))
                default: break
                }
            }
        }
    }

    private mutating func noteRevocations(
        in entries: ArraySlice<LogEntry>,
        of partition: PartitionID
    ) throws {
        for entry in entries {
            for fact in try entry.facts {
                switch fact {
                case .ipRulesChanged: ipRules.add(fact, isKept: false)
                case .roleSet: roles.undo(fact)
                case .accountDeactivated(let one):
                    revocations[partition, default: [:]]["a\(one.userID)"] = fact
                case .credentialsChanged(let one):
                    revocations[partition, default: [:]]["c\(one.userID)"] = fact
                case .factorsSet(let one):
                    revocations[partition, default: [:]]["f\(one.userID)"] = fact
                case .accountLocked(let one):
                    revocations[partition, default: [:]]["l\(one.userID)"] = fact
                case .codesSpent(let one):
                    revocations[partition, default: [:]]["s\(one.userID)"] = fact
                case .loginTokenSpent(let one):
                    revocations[partition, default: [:]]["t\(hexadecimal(one.tokenMAC))"] = fact
                case .devicesRemoved(let one):
                    for device in one.deviceIDs {
                        let removed = DevicesRemoved(userID: one.userID, deviceIDs: [device])
                        revocations[partition, default: [:]]["d\(one.userID) \(device)"] =
                            .devicesRemoved(removed)
                    }
                default: break
                }
            }
        }
    }

    /// Replaces a lost or compacted entry with an empty entry, which has the same effect when
    /// applied.
    private static func withoutLosses(_ entry: LogEntry) -> LogEntry {
        guard entry.isBlank else { return entry }
        return LogEntry(term: entry.term, index: entry.index, clock: entry.clock, body: [])
    }

    private mutating func endLogs() throws {
        // The audit log comes from the newest timeline, which may be unreadable in the backup.
        if logs[.audit] == nil { logs[.audit] = restoration.begin(.audit, in: store, into: &batch) }
        guard logs.count == PartitionMap(count: Int(manifest.partitions)).shipped.count else {
            throw StartFailure(
                "E-RESTORE-TIME",
                "The server did not exist yet at \(utc(end)). Specify a later time.",
                exitStatus: 64
            )
        }
        let restored = ClusterRestored(
            timeline: manifest.timelineNumber + 1,
            historyID: Entropy.bytes(8).reduce(0) { $0 << 8 | UInt64($1) } | 1,
            at: WallTime.now,
            restorePoint: (agreed?.pointInTime ?? min(end, manifest.clock)).wallTime,
            ends: logs.keys.sorted().map { partition in
                // It is unknown how much of another timeline's audit log this timeline shared.
                let isForeign = partition == .audit && audit.isOfLaterTimeline
                let last = isForeign ? .zero : logs[partition]!.lastIndex
                return .init(partition, min(agreed?.ends[partition] ?? last, last))
            }
        )
        for partition in logs.keys.sorted() {
            var facts = (revocations[partition] ?? [:]).sorted { $0.key < $1.key }.map(\.value)
            facts += (devices[partition] ?? [:]).sorted { $0.key < $1.key }.map { user, devices in
                Fact.oneTimeKeysVoided(
                    OneTimeKeysVoided(
                        userID: user,
                        devices: devices.values.sorted { $0.id < $1.id }
                    )
                )
            }
            if partition == .control {
                // The old nodes belong to the previous cluster. Their IDs are not reused.
                facts = (1...manifest.lastNode.raw).map {
                    .nodeChanged(
                        NodeChanged(node: NodeID($0), state: .erased, description: .unknown)
                    )
                }
                facts.append(.clusterRestored(restored))
                facts += roles.facts + ipRules.facts
                facts += backupTargets.sorted().map {
                    .backupPlanSet(BackupPlanSet(target: $0.raw, plan: nil))
                }
            }
            facts += try audit.pending.settlementFacts(in: partition)
            if partition == .audit {
                facts += audit.entries(
                    of: restored,
                    isRecovery: agreed != nil,
                    keysRevived: revived.count
                )
            }
            try restoration.end(&logs[partition]!, facts, into: &batch)
        }
    }

    private mutating func write() throws {
        try store.write(batch, sync: false)
        batch = WriteBatch()
        for partition in logs.keys { logs[partition]!.markDurable(logs[partition]!.tail) }
        if let tail = keyLog?.tail { keyLog?.markDurable(tail) }
    }

    mutating func finish() throws -> [WatermarkEntry] {
        try endLogs()
        try rewrap(keys, isLast: true)
        if let keyLog { restoration.finish(keyLog) }
        try store.write(batch, sync: false)
        return restoration.watermarks
    }
}
