import KeyValue
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections

/// The simulated disk of one node: two databases, the durability watermark, and a model of what is
/// durable.
final class NodeDisk {
    let log = SimulatedStore(families: LogFamilies.all + [.default], isStateStore: false)
    let state = SimulatedStore(families: [.state], isStateStore: true)
    var watermark: DurabilityWatermark?
    /// The durable logs, indexed by `PartitionSlots`.
    var durable: [DurableLog]
    let slots: PartitionSlots
    private let observer: LogEntryObserver
    /// The images available for a rollback, oldest first.
    var copies: [Copy] = []
    /// Whether the disk was rolled back and no peer has reported it yet.
    var isRolledBack = false
    var isFull = false
    var changedRow: ChangedRow?
    /// Whether the disk has the uploaded files. The files themselves are not simulated.
    var hasFiles = false
    var corruptRows: [CorruptRow] = []
    /// The corruption that is deferred until all writes are synced.
    var deferredCorruption: [UInt64] = []
    /// The clock floor that the node read at its last start.
    private(set) var foundFloor = HybridTimestamp.zero

    init(_ slots: PartitionSlots, _ observer: LogEntryObserver) {
        self.slots = slots
        self.observer = observer
        durable = Array(repeating: DurableLog(), count: slots.count)
    }

    // MARK: The log

    func write(_ write: StorageWrite) throws {
        guard !write.rows.isEmpty else { return }
        try log.write(write.rows, sync: false)
    }

    /// Whether the disk is free of corruption, rollback, lack of space and changed rows.
    var isHealthy: Bool { !isCorrupt && !isRolledBack && !isFull && !isDiverged }

    var isCorrupt: Bool { !corruptRows.isEmpty || !deferredCorruption.isEmpty }

    func sync() throws {
        try log.write(WriteBatch(), sync: true)
        try noteDurableWrites()
        try applyDeferredCorruption()
    }

    /// Updates the model with the writes that have become durable.
    func noteDurableWrites() throws {
        for rows in log.takeDurableWrites() {
            try rows.forEach { operation in
                noteRepaired(by: operation)
                try note(operation)
            }
        }
    }

    private func note(_ operation: WriteBatch.Operation) throws {
        switch operation {
        case .put(let key, let value, LogFamilies.records.id):
            guard let (slot, index) = slots.record(key) else { return }
            let record = try RecordRow(value)
            durable[slot].put(record, at: LogIndex(index))
            observer.keep(record, groups: durable[slot].groups)
            try observer.read(
                record.facts,
                of: LogEntryObserver.EntryLocation(
                    partition: slots.partitions[slot],
                    index: LogIndex(index),
                    seal: record.seal
                )
            )
        case .put(let key, let value, LogFamilies.meta.id):
            guard key.count == 3, let slot = slots.slot(of: key) else { return }
            if key.last == 1 { durable[slot].set(try HardStateFields(value)) }
            if key.last == 2 {
                let base = try LogTail(row: Array(value))
                durable[slot].setBase(base, groups: try observer.groups(at: base))
            }
        case .deleteRange(let lower, let upper, LogFamilies.records.id):
            guard let (slot, first) = slots.record(lower), let (_, end) = slots.record(upper)
            else { return }
            durable[slot].delete(first..<max(first, end))
        case .put(let key, _, LogFamilies.snapshots.id),
            .delete(let key, LogFamilies.snapshots.id),
            .deleteRange(let key, _, LogFamilies.snapshots.id):
            guard let slot = slots.slot(of: key) else { return }
            try durable[slot].snapshots.apply(operation)
        default: break
        }
    }

    // MARK: The mark

    /// Increments the boot epoch in the watermark, as a starting node does before any other write.
    func begin(_ found: [WatermarkEntry]) throws {
        foundFloor = try ClockFloor.stored(in: log)
        let bootEpoch = DurabilityWatermark.bootEpoch(after: watermark)
        watermark = watermark ?? DurabilityWatermark(bootEpoch: 0)
        watermark?.bootEpoch = bootEpoch
        storeWatermark(found)
    }

    func storeWatermark(_ entries: [WatermarkEntry]) {
        for entry in entries { watermark?.set(entry) }
        watermark?.sequence += 1
    }

    // MARK: Life

    /// Simulates a power failure that preserves only the first `kept` unsynced writes.
    func crash(keeping kept: Int) throws {
        log.crash(keeping: kept)
        state.crash()
        try noteDurableWrites()
        try applyDeferredCorruption()
    }

    /// The number of writes that are not yet synced. A power failure may preserve any prefix of
    /// them.
    var unsyncedCount: Int { log.memory.unsyncedBatches }

    /// Initialises the disk for a node that bootstraps a cluster.
    func found(
        _ cluster: ClusterID,
        as replica: ReplicaID,
        of voters: [ReplicaID],
        at level: FeatureLevel
    ) throws {
        let clock = HybridTimestamp(MachineClock.firstDate)
        var bootstrap = Bootstrap(cluster, clock: clock, level: level)
        for partition in slots.partitions.sorted() {
            var log = try MessageLog.recover(partition, from: self.log, watermark: nil).log
            try bootstrap.begin(&log, as: replica, voters: voters)
        }
        try log.write(bootstrap.rows, sync: true)
        try noteDurableWrites()
        hasFiles = true
        watermark = DurabilityWatermark(bootEpoch: 0, entries: bootstrap.watermarks)
    }
}

/// A mapping from partitions to indexes in the simulator's per-partition arrays.
struct PartitionSlots: Sendable {
    let map: PartitionMap
    let partitions: [PartitionID]

    init(dataPartitions: Int) {
        map = PartitionMap(count: dataPartitions)
        partitions = map.groups
    }

    var count: Int { partitions.count }

    /// The slots of the data partitions.
    var data: [Int] { map.all.map { self[$0] } }

    /// The slots of the partitions that take Raft snapshots.
    var withSnapshots: [Int] { map.shipped.map { self[$0] } }

    subscript(_ partition: PartitionID) -> Int {
        partition == .keys ? 0 : partition == .audit ? count - 1 : Int(partition.raw) + 1
    }

    /// Returns the slot of the partition to which a key of the log database belongs.
    fileprivate func slot(of key: ArraySlice<UInt8>) -> Int? {
        let slot = self[PartitionID(key.prefix(2).reduce(0) { $0 << 8 | UInt16($1) })]
        return slot < count ? slot : nil
    }

    /// Returns the partition slot and the log index for a key of the `records` family.
    fileprivate func record(_ key: ArraySlice<UInt8>) -> (place: Int, index: UInt64)? {
        guard key.count == 10 else { return nil }
        let raw = key.prefix(2).reduce(0) { $0 << 8 | UInt16($1) }
        let slot = self[PartitionID(raw)]
        guard slot < count else { return nil }
        return (slot, key.dropFirst(2).reduce(0) { $0 << 8 | UInt64($1) })
    }
}
