package import Primitives

/// Disk fault injection. Faults occur only when the caller requests them, so a seed reproduces
/// them.
extension MemoryKeyValueStore {
    /// A description of the data that survives a power failure.
    package struct Crash: Sendable {
        /// The number of unsynced batches that reached the disk. They always form a prefix.
        package var unsyncedKept: Int
        /// Whether the last synced batch is torn, because of a false sync report or a bad sector.
        /// As in RocksDB, a torn batch fails its checksum and is dropped entirely.
        package var tearsLastSynced: Bool

        package init(unsyncedKept: Int = 0, tearsLastSynced: Bool = false) {
            self.unsyncedKept = unsyncedKept
            self.tearsLastSynced = tearsLastSynced
        }
    }

    /// The kinds of disk operation that can be made to fail.
    package struct DiskOperations: OptionSet, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// `get`, `multiGet` and `scan`, on the store and on its views.
        package static let reads = DiskOperations(rawValue: 1)
        /// `write`, `flush` and every other operation that writes to the disk.
        package static let writes = DiskOperations(rawValue: 2)
    }

    /// An image of the whole disk at one point in time.
    package struct DiskImage: Sendable {
        fileprivate let disk: MemoryDisk
    }

    // MARK: power

    /// Simulates a power failure and a restart. Existing views keep their contents.
    package func crash(_ crash: Crash = Crash()) {
        withContents {
            $0.crash(crash)
        }
    }

    /// Cuts the power after a number of successful operations. All further operations throw until
    /// the next `crash` or `reopen`. An interrupted write counts as unsynced.
    package func failPower(afterOperations successes: Int) {
        fail([.reads, .writes], with: StoreError(.ioError, "the power is out"), after: successes)
    }

    // MARK: refusals

    /// Makes the given operations fail with `error` after a number of successes and until the next
    /// `crash` or `reopen`, as after a failed sync.
    ///
    /// The first failed write is invisible to readers but may be on the disk (see
    /// `Crash.unsyncedKept`). Later writes never reach the disk.
    package func fail(
        _ operations: DiskOperations,
        with error: StoreError,
        after successes: Int = 0
    ) {
        withContents {
            $0.outages.append(
                MemoryContents.Outage(
                    operations: operations,
                    error: error,
                    successesLeft: successes
                )
            )
        }
    }

    /// Makes all writes fail for lack of space.
    package func fillDisk() { fail(.writes, with: StoreError(.noSpace, "the disk is full")) }

    // MARK: Corruption

    /// Corrupts the block that holds the rows with lower ≤ key < upper. Reading them throws
    /// `.corruption`, even after a restart.
    ///
    /// A rewritten row can be read by its key, but a scan still reaches the block, and a compaction
    /// that reaches it stops all writes until the next restart. The store is flushed, because only
    /// table files are affected.
    package func corrupt(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily
    ) throws(StoreError) {
        try withContents { contents throws(StoreError) in
            try contents.live.change(family) { $0.corrupt(from: lower, to: upper) }
            contents.flush()
        }
    }

    /// Corrupts the block of one row.
    package func corrupt(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) {
        try corrupt(from: key, to: key + [0], in: family)
    }

    /// Flips a bit of a value without invalidating the checksum, as if it had flipped in memory
    /// before the write. Only higher layers can detect this.
    ///
    /// - Returns: False if the value has no such bit.
    package func flip(
        bit: Int,
        of key: [UInt8],
        in family: ColumnFamily
    ) throws(StoreError) -> Bool {
        try withContents { contents throws(StoreError) in
            let found = try contents.live[family].value(key)
            guard var value = found, value.indices.contains(bit / 8) else { return false }
            value[bit / 8] ^= 1 << (bit % 8)
            try contents.live.change(family) { $0.put(key[...], value[...]) }
            contents.flush()
            return true
        }
    }

    /// Drops the unreadable rows, as startup repair does for corrupt table files, and returns their
    /// keys.
    package func dropCorruptBlocks(in family: ColumnFamily) throws(StoreError) -> [[UInt8]] {
        try withContents { contents throws(StoreError) in
            let lost = try contents.live.change(family) { $0.dropCorruptBlocks() }
            contents.flush()
            return lost
        }
    }

    /// Returns a random key as the target of a fault, or nil if the family is empty.
    package func anyKey(
        in family: ColumnFamily,
        using generator: inout SeededGenerator
    ) throws(StoreError) -> [UInt8]? {
        let rows = try withContents { contents throws(StoreError) in try contents.live[family].rows
        }
        return rows.anyKey(using: &generator)
    }

    // MARK: other disks

    /// Returns an image of the disk. The image is copy-on-write, so it is cheap to take and to
    /// keep.
    package func diskImage() -> DiskImage { DiskImage(disk: withContents { $0.disk }) }

    /// Restores the disk from an image, like a virtual machine restored from a copy. The store
    /// restarts as if the power had failed when the image was taken.
    package func rollBack(to image: DiskImage, _ crash: Crash = Crash()) {
        withContents {
            $0.disk = image.disk
            $0.crash(crash)
        }
    }

    /// Replaces the disk with an empty one.
    package func loseDisk() {
        withContents {
            $0.disk = MemoryDisk(emptyState)
            $0.checkpoints = [:]
            $0.tables = [:]
            $0.crash(Crash())
        }
    }
}
