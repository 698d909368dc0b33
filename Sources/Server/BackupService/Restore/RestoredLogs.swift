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

/// Writes what a backup says into the log of a new node, up to a moment.
///
/// What took access away after that moment is done again: an account that was closed stays closed, a device that was
/// logged out stays out, and a password that was changed is not good any more. One-time keys may have been handed out
/// meanwhile: their devices upload others.
struct RestoredLogs {
    private static let batchBytes = 4 << 20
    /// The key partition has fewer records than this behind any that is restored.
    private static let lostRecordsMax = 1 << 20
    /// In one record of the key partition.
    private static let keysMax = 128

    private let manifest: SnapshotManifest
    private let store: RocksKeyValueStore
    private let wrapper: WrapKey
    private var restoration: Restoration
    private var batch = WriteBatch()
    private var keyLog: MessageLog?
    private var keys: [SnapshotKey] = []
    private var logs: [PartitionID: MessageLog] = [:]
    /// What took access away behind the moment: the last of its kind for each account and device.
    private var revocations: [PartitionID: [ByteString: Fact]] = [:]
    /// Devices that published keys to be handed out, by their users.
    private var devices: [PartitionID: [UserID: [DeviceID: OneTimeKeysVoided.Device]]] = [:]
    private var roles = RestoredRoles()
    private var lists = RestoredLists()
    private var backupTargets: Set<ByteString> = []
    private let end: HybridTimestamp
    private(set) var records: UInt64 = 0
    /// Nil where all that is restored was agreed on.
    var agreed: AgreedEnd?
    /// Keys that had been destroyed, and what can be read again with them.
    var revived: Set<UInt64> = []
    private(set) var comesBack: [ByteString] = []
    /// Uploaded files that were not what was written.
    var filesDamaged = 0
    var record = RestoredRecord()

    init(
        _ manifest: SnapshotManifest,
        until end: HybridTimestamp,
        in store: RocksKeyValueStore,
        under wrapper: WrapKey
    ) {
        var manifest = manifest
        // What followed in the cluster as it was, or in another that went on from the same, gave out keys, too.
        let chance = Entropy.bytes(4).reduce(0) { $0 << 8 | Int($1) } % Self.lostRecordsMax
        let floor = numbersFloor(
            at: manifest.keyLogEnd.advanced(by: Self.lostRecordsMax + chance)
        )
        manifest.nextKeyID = max(manifest.nextKeyID, floor + 1)
        self.manifest = manifest
        self.end = end
        self.store = store
        self.wrapper = wrapper
        // The clock of this machine may be behind that of the cluster.
        let now = HybridTimestamp(WallTime.now)
        restoration = Restoration(
            Incarnation(cluster: manifest.cluster, number: manifest.incarnation + 1),
            as: NodeID(manifest.lastNode.raw + 1),
            clock: max(now, HybridTimestamp(manifest.clock.raw + 1))
        )
    }

    // MARK: Keys

    mutating func take(_ more: [SnapshotKey]) throws {
        keys += more
        while keys.count > Self.keysMax {
            try restate(Array(keys.prefix(Self.keysMax)), isLast: false)
            keys.removeFirst(Self.keysMax)
            if batch.byteSize > Self.batchBytes { try write() }
        }
    }

    private mutating func restate(_ keys: [SnapshotKey], isLast: Bool) throws {
        var fact = KeysRestated(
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
            fact.keys.append(KeysRestated.Key(id: key.id, wrapped: wrapped))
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
        try restoration.restate(fact, in: &log, into: &batch)
        keyLog = log
    }

    // MARK: Records

    private mutating func append(_ entries: ArraySlice<LogEntry>, to partition: PartitionID) throws
    {
        guard !entries.isEmpty else { return }
        var log = logs[partition] ?? restoration.begin(partition, in: store, into: &batch)
        try log.append(entries.map(Self.withoutLosses), into: &batch)
        logs[partition] = log
        records += UInt64(entries.count)
    }

    /// Of the newest history, to its end: the audit partition's log, and what others owe it.
    mutating func takeRecord(from entries: [LogEntry], of partition: PartitionID) throws {
        for entry in entries { try record.owed.take(entry, of: partition) }
        if partition == .audit { try append(entries[...], to: partition) }
        if batch.byteSize > Self.batchBytes { try write() }
    }

    mutating func take(_ entries: [LogEntry], of partition: PartitionID) throws {
        // Clocks never go back in a log.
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

    /// Records of what the cluster was after a restore that is undone.
    mutating func noteLater(_ entries: [LogEntry], of partition: PartitionID) throws {
        try noteRevocations(in: entries[...], of: partition)
    }

    /// Nothing is shipped from here before somebody says so again.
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
                lists.note(fact, isKept: true)
            }
        }
    }

    private mutating func noteDevices(
        in entries: ArraySlice<LogEntry>,
        of partition: PartitionID
    ) throws {
        // Most records are messages, which nobody has to read for this. A dehydrated device takes the place of
        // another one.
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
                    comesBack.append(ByteString(one.userID))
                case .roomCreated(let one) where revived.contains(one.keyID):
                    comesBack.append(ByteString(one.roomID))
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
                case .accessListSet: lists.note(fact, isKept: false)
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

    /// What was lost before, and what has no body any more, is an empty record here: it folds to the same.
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
            incarnation: manifest.incarnation + 1,
            history: Entropy.bytes(8).reduce(0) { $0 << 8 | UInt64($1) } | 1,
            at: WallTime.now,
            moment: (agreed?.moment ?? end).wallTime,
            ends: logs.keys.sorted().map { partition in
                // Nothing says how much of another history's record this one's had.
                let isForeign = partition == .audit && record.isOfLaterHistory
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
                // They belong to the cluster as it was. Their numbers are not given out again.
                facts = (1...manifest.lastNode.raw).map {
                    .nodeChanged(
                        NodeChanged(node: NodeID($0), standing: .erased, description: .unknown)
                    )
                }
                facts.append(.clusterRestored(restored))
                facts += roles.facts + lists.facts
                facts += backupTargets.sorted().map {
                    .backupPlanSet(BackupPlanSet(target: $0.raw, plan: nil))
                }
            }
            facts += try record.owed.settlement(in: partition)
            if partition == .audit {
                facts += record.lines(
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

    mutating func finish() throws -> [MarkEntry] {
        try endLogs()
        try restate(keys, isLast: true)
        if let keyLog { restoration.finish(keyLog) }
        try store.write(batch, sync: false)
        return restoration.marks
    }
}
