import Encryption
import KeyValue
import MessageLog
import Primitives

/// A test fixture with a log on the in-memory store, written in the same way as the Raft scheduler
/// writes it.
struct LogFixture {
    let store: MemoryKeyValueStore
    let partition: PartitionID
    var log: MessageLog
    var checkResult: LogCheckResult

    init(
        partition: PartitionID = PartitionID(3),
        store: MemoryKeyValueStore? = nil,
        watermark: WatermarkEntry? = nil,
        settings: MessageLogSettings = MessageLogSettings()
    ) {
        self.partition = partition
        self.store = store ?? MemoryKeyValueStore(families: LogFamilies.all)
        let recovered = try! MessageLog.recover(
            partition,
            from: self.store,
            watermark: watermark,
            settings: settings
        )
        log = recovered.log
        checkResult = recovered.checkResult
    }

    /// Applies `change` in one synced batch and marks the log as durable.
    mutating func writeSynced(
        _ change: (inout MessageLog, inout WriteBatch) throws -> Void
    )
        rethrows
    {
        var batch = WriteBatch()
        try change(&log, &batch)
        try! store.write(batch, sync: true)
        log.markDurable(log.tail)
    }

    mutating func append(_ entries: [LogEntry]) throws {
        try writeSynced { log, batch in
            // A term must be durable no later than its entries.
            let state = log.hardState
            if let term = entries.last?.term, term > state.term {
                log.setHardState(term: term, vote: state.vote, into: &batch)
            }
            try log.append(entries, into: &batch)
        }
    }

    /// Recovers the log from the same store, as a restart does.
    func reopened(
        watermark: WatermarkEntry? = nil,
        settings: MessageLogSettings = MessageLogSettings()
    ) -> LogFixture {
        LogFixture(partition: partition, store: store, watermark: watermark, settings: settings)
    }

    func key(_ index: UInt64) -> [UInt8] {
        var writer = ByteWriter()
        writer.u16(partition.raw)
        writer.u64(index)
        return writer.bytes
    }

    func row(_ index: UInt64) -> [UInt8]? {
        try! store.get(key(index), in: LogFamilies.records)
    }

    func overwrite(_ index: UInt64, _ row: [UInt8]?) {
        var batch = WriteBatch()
        if let row {
            batch.put(key(index), row, in: LogFamilies.records)
        } else {
            batch.delete(key(index), in: LogFamilies.records)
        }
        try! store.write(batch, sync: true)
    }
}

/// Returns `count` entries starting at index `first`.
func entries(
    from first: UInt64,
    count: Int,
    term: UInt64 = 1,
    bytes: Int = 40
) -> [LogEntry] {
    (0..<UInt64(count)).map { offset in
        let index = first + offset
        return LogEntry(
            term: Term(term),
            index: LogIndex(index),
            clock: HybridTimestamp(milliseconds: 1_000 + index),
            body: (0..<bytes).map { UInt8(truncatingIfNeeded: UInt64($0) &+ index &* 7 &+ term) }
        )
    }
}

extension LogIndex: ExpressibleByIntegerLiteral {
    package init(integerLiteral value: UInt64) { self.init(value) }
}
