import KeyValue
import MessageLog
import MultiRaft
import Primitives

/// Disk faults other than the loss of unsynced writes.
extension NodeDisk {
    /// An image of the whole disk at one point in time.
    struct Copy {
        fileprivate let log: SimulatedStore.Copy
        fileprivate let state: SimulatedStore.Copy
        fileprivate let watermark: DurabilityWatermark?
        fileprivate let durable: [DurableLog]
        fileprivate let corruptRows: [CorruptRow]
        /// The node's clock floor, by which peers recognise an outdated disk.
        let floor: HybridTimestamp
    }

    /// A row in which a bit has flipped.
    struct CorruptRow: Equatable, CustomStringConvertible {
        let key: [UInt8]
        let family: UInt32
        var description: String { "\(key) in column family \(family)" }
    }

    private static var copiesMax: Int { 4 }

    /// Takes an image of the running disk for a later rollback.
    func copy() throws {
        guard !isRolledBack else { return }
        copies.append(
            Copy(
                log: log.copy(),
                state: state.copy(),
                watermark: watermark,
                durable: durable,
                corruptRows: corruptRows,
                floor: try ClockFloor.stored(in: log)
            )
        )
        if copies.count > Self.copiesMax { copies.removeFirst() }
    }

    /// Restores the disk from an image. The node must be powered off.
    func rollBack(to copy: Copy) {
        log.rollBack(to: copy.log)
        state.rollBack(to: copy.state)
        watermark = copy.watermark
        durable = copy.durable
        corruptRows = copy.corruptRows
        // An image without any replica is equivalent to a new disk.
        isRolledBack = durable.contains { $0.replica != .none }
        for slot in durable.indices { durable[slot].lose(.rolledBack) }
        copies = []
    }

    /// Updates the watermark as a process does before it exits, after peers have reported a
    /// rollback.
    func disown(_ disks: RolledBackDisks, seconds: UInt32) {
        watermark?.invalidateReplicas(disks, seconds: seconds)
        isRolledBack = false
    }

    /// Replaces the disk with an empty one. The node must be powered off.
    func lose() {
        log.lose()
        state.lose()
        watermark = nil
        hasFiles = false
        durable = durable.map { _ in DurableLog() }
        corruptRows = []
        copies = []
    }

    /// Makes all further writes fail for lack of space. Existing data is kept.
    func fill() {
        isFull = true
        log.memory.fillDisk()
        state.memory.fillDisk()
    }

    // MARK: Corruption

    /// Flips bits in a stored log or Raft snapshot, as soon as no writes are waiting to be synced.
    func corrupt(_ choice: UInt64) throws {
        guard unsyncedCount == 0 else { return deferredCorruption.append(choice) }
        var random = SeededGenerator(seed: choice)
        let slot = Int(random.next() % UInt64(durable.count))
        let partition = slots.partitions[slot]
        let (prefix, _) = LogFamilies.keys(of: partition)
        if durable[slot].snapshots.current != nil, random.next() % 3 == 0 {
            // The first row is the description, and the others are chunks.
            let end = prefix + [DurableSnapshots.truncationTag]
            let rows = try log.rows(from: prefix, to: end, in: LogFamilies.snapshots)
            let number = random.next() % 4 == 0 ? 0 : Int(random.next() % UInt64(rows.count))
            return try flip(rows[number].key, LogFamilies.snapshots, &random)
        }
        let (first, last) = (durable[slot].base + 1, durable[slot].last.raw)
        guard first <= last else { return }
        let index = first + random.next() % (last - first + 1)
        func record(_ index: UInt64) -> [UInt8] {
            prefix + (0..<8).map { UInt8(truncatingIfNeeded: index >> (56 - 8 * $0)) }
        }
        switch random.next() % 8 {
        // Corruption of the last write is the hardest to distinguish from the effect of a power
        // failure.
        case 0, 1, 2: try flip(record(last), LogFamilies.records, &random)
        case 3:
            let rows = try log.rows(
                from: prefix,
                to: KeyOrder.end(ofPrefix: prefix),
                in: LogFamilies.meta
            )
            if let row = rows.first { try flip(row.key, LogFamilies.meta, &random) }
        default:
            for next in index...min(index + random.next() % 3, last) {
                try flip(record(next), LogFamilies.records, &random)
            }
        }
    }

    private func flip(
        _ key: [UInt8],
        _ family: ColumnFamily,
        _ random: inout SeededGenerator
    ) throws {
        guard let size = try log.get(key, in: family)?.count, size > 0 else { return }
        let bit = Int(random.next() % UInt64(size * 8))
        guard try log.memory.flip(bit: bit, of: key, in: family) else { return }
        corruptRows.append(CorruptRow(key: key, family: family.id))
    }

    /// Applies the corruption that was deferred until the disk was idle.
    func applyDeferredCorruption() throws {
        guard !deferredCorruption.isEmpty else { return }
        let due = deferredCorruption
        deferredCorruption = []
        for choice in due { try corrupt(choice) }
    }

    /// Marks the rows that an operation overwrites or deletes as no longer corrupt.
    func noteRepaired(by operation: WriteBatch.Operation) {
        guard !corruptRows.isEmpty else { return }
        switch operation {
        case .put(let key, _, let family), .delete(let key, let family):
            corruptRows.removeAll { $0.family == family && $0.key[...] == key }
        case .deleteRange(let lower, let upper, let family):
            let (lower, upper) = (Array(lower), Array(upper))
            corruptRows.removeAll {
                $0.family == family && !KeyOrder.precedes($0.key, lower)
                    && KeyOrder.precedes($0.key, upper)
            }
        }
    }

    /// Marks the logs whose end or metadata is corrupt. Such a replica does not know what it has
    /// acknowledged, so it must not vote or acknowledge after a restart.
    func markCorruptLogEnds() {
        for (slot, partition) in slots.partitions.enumerated() {
            let (prefix, _) = LogFamilies.keys(of: partition)
            let last = durable[slot].last.raw
            let isLost = corruptRows.contains { row in
                row.key.starts(with: prefix) && row.family != LogFamilies.snapshots.id
                    && (row.family == LogFamilies.meta.id
                        || row.key.dropFirst(2).reduce(0) { $0 << 8 | UInt64($1) } == last)
            }
            if isLost { durable[slot].lose(.corruptTail) }
        }
    }
}

extension SimulatedStore {
    struct Copy: Sendable {
        fileprivate let image: MemoryKeyValueStore.DiskImage
        fileprivate let digests: RowDigests
    }

    func copy() -> Copy { Copy(image: memory.diskImage(), digests: currentDigests) }

    func rollBack(to copy: Copy) {
        memory.rollBack(to: copy.image)
        restart(with: copy.digests)
    }

    func lose() {
        memory.loseDisk()
        restart(with: RowDigests())
    }
}
