import Configuration
import KeyValue
import MessageLog
import Platform
import Projections
import RocksKeyValue

/// The RocksDB options for a node's log database and state store.
extension RocksOptions {
    static func log(_ configuration: Configuration, _ encryption: Encryption) -> RocksOptions {
        var options = RocksOptions(
            path: configuration.data.directory + "/log",
            families: [
                RocksFamily(
                    LogFamilies.records,
                    compression: .none,
                    bloomBitsPerKey: 0,
                    insertHintPrefixBytes: 2,
                    compaction: .log
                ),
                RocksFamily(LogFamilies.meta, bloomBitsPerKey: 0),
                RocksFamily(LogFamilies.snapshots, bloomBitsPerKey: 0, compaction: .log),
            ],
            durability: .synced,
            encryption: encryption
        )
        options.cacheBytes = 8 << 20
        options.writeBufferBytes = jittered(configuration.storage.logWriteBufferBytes)
        return options
    }

    static func state(_ configuration: Configuration, _ encryption: Encryption) -> RocksOptions {
        var options = RocksOptions(
            path: configuration.data.directory + "/state",
            families: [
                RocksFamily(
                    .state,
                    // The prefix is the partition, generation and table. A batch contains each
                    // table's rows in order.
                    insertHintPrefixBytes: 4,
                    // Every command looks up a stored result that usually does not exist.
                    filtersMemory: true,
                    compaction: .init(
                        levelZeroFiles: 6,
                        levelOneBytes: 256 << 20,
                        tableBytes: 32 << 20
                    )
                )
            ],
            durability: .noWAL,
            encryption: encryption
        )
        options.cacheBytes =
            configuration.storage.cacheBytes ?? CacheBudget(configuration).bytes(for: .stateBlocks)
        options.backgroundJobs = min(8, max(2, ProcessResources.cores / 2))
        options.writeBufferBytes = jittered(configuration.storage.stateWriteBufferBytes)
        return options
    }

    /// Returns a write buffer size of at most `bytes`. All nodes receive the same writes, so buffers
    /// of equal size would be flushed and compacted at the same time.
    private static func jittered(_ bytes: Int) -> Int { .random(in: bytes / 3 * 2...bytes) }
}
