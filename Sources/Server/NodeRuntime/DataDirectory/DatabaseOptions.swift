import Configuration
import KeyValue
import MessageLog
import Projections
import RocksKeyValue

/// How the two databases of a node are kept.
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
                RocksFamily(
                    LogFamilies.passing,
                    compression: .none,
                    bloomBitsPerKey: 0,
                    insertHintPrefixBytes: 2,
                    compaction: .log
                ),
                RocksFamily(LogFamilies.meta, bloomBitsPerKey: 0),
            ],
            durability: .synced,
            encryption: encryption
        )
        options.cacheBytes = 8 << 20
        options.writeBufferBytes = configuration.storage.logWriteBufferBytes
        return options
    }

    static func state(_ configuration: Configuration, _ encryption: Encryption) -> RocksOptions {
        var options = RocksOptions(
            path: configuration.data.directory + "/state",
            families: [
                RocksFamily(
                    .state,
                    // Partition, generation and table: a batch has each table's rows in order.
                    insertHintPrefixBytes: 4,
                    // Every command asks for an answer that is not there.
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
        options.cacheBytes = configuration.storage.cacheBytes
        options.writeBufferBytes = configuration.storage.stateWriteBufferBytes
        return options
    }
}
