package import KeyValue

/// The RocksDB options of one column family.
package struct RocksFamily: Sendable {
    /// The compression algorithm for table files.
    package enum Compression: Sendable {
        case none
        case lz4
        case zstd
    }

    package var family: ColumnFamily
    package var compression: Compression
    /// The Bloom filter bits per key, or 0 for no filter. A filter helps when absent keys are often
    /// requested.
    package var bloomBitsPerKey: Int
    /// The length of the key prefix within which inserts are mostly sequential, as in a log, or 0
    /// for none. The hint makes inserts cheaper in a store with a single writer.
    package var insertHintPrefixBytes: Int
    /// Whether RocksDB compacts automatically. Disable it for files that are ingested once and
    /// never rewritten.
    package var automaticCompaction: Bool
    package var blockBytes: Int
    /// The memtable size that triggers a flush, or nil for the store's setting.
    package var writeBufferBytes: Int?
    /// Whether the memtable has a Bloom filter, which rejects absent keys without a search.
    package var filtersMemory: Bool
    package var compaction: Compaction

    /// The thresholds for compaction.
    ///
    /// Level 0 usually overlaps all of level 1, so each compaction rewrites both. Fewer, larger
    /// compactions write less in total, but a read may have to check more files.
    package struct Compaction: Sendable {
        /// The number of flushed files that triggers a compaction, from 1 to 64.
        package var levelZeroFiles: Int
        package var levelOneBytes: Int
        /// The target size of a compacted table file.
        package var tableBytes: Int

        /// The settings for a log, which is read sequentially or not at all, so that more files
        /// cost nothing.
        package static let log = Compaction(
            levelZeroFiles: 12,
            levelOneBytes: 512 << 20,
            tableBytes: 64 << 20
        )

        package init(
            levelZeroFiles: Int = 4,
            levelOneBytes: Int = 64 << 20,
            tableBytes: Int = 16 << 20
        ) {
            self.levelZeroFiles = levelZeroFiles
            self.levelOneBytes = levelOneBytes
            self.tableBytes = tableBytes
        }
    }

    package init(
        _ family: ColumnFamily,
        compression: Compression = .lz4,
        bloomBitsPerKey: Int = 10,
        insertHintPrefixBytes: Int = 0,
        automaticCompaction: Bool = true,
        blockBytes: Int = 8 * 1024,
        writeBufferBytes: Int? = nil,
        filtersMemory: Bool = false,
        compaction: Compaction = Compaction()
    ) {
        self.family = family
        self.compression = compression
        self.bloomBitsPerKey = bloomBitsPerKey
        self.insertHintPrefixBytes = insertHintPrefixBytes
        self.automaticCompaction = automaticCompaction
        self.blockBytes = blockBytes
        self.writeBufferBytes = writeBufferBytes
        self.filtersMemory = filtersMemory
        self.compaction = compaction
    }
}

/// The options for opening a RocksDB database. The defaults keep the memory use of one database
/// near 64 MiB.
package struct RocksOptions: Sendable {
    /// The point at which writes become durable.
    package enum Durability: Sendable {
        /// The store has a write-ahead log, and `write(sync: true)` is durable when it returns.
        case synced
        /// The store has no write-ahead log. Writes become durable at a flush, with all families at
        /// the same batch.
        case noWAL
    }

    /// The file encryption of a database.
    package enum Encryption: Sendable {
        case keyring(DataKeyring)
        /// No encryption. This is for tests and micro-benchmarks only.
        case plain

        package static func keys(
            current: UInt32,
            table: [UInt32: [UInt8]],
            storeID: [UInt8]
        ) throws(StoreError) -> Encryption {
            .keyring(
                try DataKeyring(
                    storeID: storeID,
                    keys: table,
                    current: current,
                    authenticates: true
                )
            )
        }
    }

    /// The handling of a write-ahead log that cannot be read to its end.
    package enum WALRecovery: Sendable {
        /// Recovers everything before the first bad record, so the database opens after any crash.
        /// A caller that must detect lost writes keeps its own durability watermark.
        case pointInTime
        /// Like `pointInTime`, but a bad record that is followed by good ones is corruption.
        case tornTailOnly
        /// Any bad record is corruption.
        case absolute
    }

    /// The severity of a message in RocksDB's diagnostic log.
    package enum LogLevel: UInt8, Sendable {
        case debug, info, warning, error
    }

    package var path: String
    /// All families of the database. `default` is added if it is missing.
    package var families: [RocksFamily]
    package var durability: Durability
    package var encryption: Encryption
    package var cacheBytes = 32 << 20
    /// The total memtable size of all families. Reaching it flushes them all.
    package var writeBufferBytes = 16 << 20
    /// The size of the write-ahead logs needed for recovery above which a flush starts.
    package var walBytesMax = 128 << 20
    package var maxOpenFiles = 256
    package var backgroundJobs = 2
    package var walRecovery = WALRecovery.pointInTime
    /// Whether to optimise for one writer at a time, which makes each write cheaper. Other threads
    /// may still write.
    package var isSingleWriter = true
    package var createsIfMissing = true
    package var isReadOnly = false
    package var logLevel = LogLevel.warning
    /// Receives RocksDB's diagnostic log with the keys removed. It is called from RocksDB's
    /// threads.
    package var infoLog: (@Sendable (LogLevel, String) -> Void)?
    /// Called from RocksDB's threads when a flush, compaction or MANIFEST write fails. The store
    /// then rejects all writes, and the process should exit.
    package var backgroundError: (@Sendable (StoreError) -> Void)?

    package init(
        path: String,
        families: [RocksFamily],
        durability: Durability = .synced,
        encryption: Encryption
    ) {
        self.path = path
        self.families = families
        self.durability = durability
        self.encryption = encryption
        if !families.contains(where: { $0.family == .default }) {
            self.families.insert(RocksFamily(.default, bloomBitsPerKey: 0), at: 0)
        }
    }
}
