import Foundation
import KeyValue
import MessageLog
import Primitives
import RocksKeyValue

/// A benchmark that compares the Raft log with the store beneath it.
///
/// It writes the same bytes in the same batches through the same encrypting file system,
/// alternately with `MessageLog.append` and as plain rows. A third run appends without encryption,
/// which shows the cost of file encryption.
struct AppendBenchmark {
    private static let bodyBytes = 256
    private let directory: String
    private let key: [UInt8]

    /// Creates the benchmark.
    ///
    /// - Parameter directory: An existing directory on the disk to measure. The files created there
    ///   are removed afterwards.
    init(directory: String) {
        self.directory = directory + "/append-\(getpid())"
        key = (0..<32).map { UInt8($0) }
    }

    func run(seconds: Double) throws {
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: true
        )
        defer { try? FileManager.default.removeItem(atPath: directory) }
        for batch in [1, 8, 64] {
            var runs: [(log: Sample, raw: Sample, clear: Sample)] = []
            let each = seconds / 15
            for round in 0..<5 {
                let log = try measure(each, batch, name: "log-\(batch)-\(round)", byLog: true)
                let raw = try measure(each, batch, name: "raw-\(batch)-\(round)", byLog: false)
                let name = "clear-\(batch)-\(round)"
                let clear = try measure(each, batch, name: name, byLog: true, isEncrypted: false)
                runs.append((log, raw, clear))
            }
            report("append, synced, by \(batch)", median(runs.map(\.log.rate)), "records/s")
            report("bare rows, synced, by \(batch)", median(runs.map(\.raw.rate)), "records/s")
            let ratio = median(runs.map { 100 * $0.log.rate / $0.raw.rate })
            report("append over bare rows, by \(batch)", ratio, "%", target: 50)
            let work = median(runs.map { 100 * $0.raw.cpu / $0.log.cpu })
            report("the same by CPU time, by \(batch)", work, "%")
            let extra = median(runs.map { 1e6 * ($0.log.cpu - $0.clear.cpu) })
            report("CPU time of file encryption, by \(batch)", extra, "µs/record")
        }
    }

    private struct Sample {
        /// Entries per second of wall-clock time.
        var rate: Double
        /// CPU seconds per entry, for the whole process.
        var cpu: Double
    }

    private func measure(
        _ seconds: Double,
        _ batchSize: Int,
        name: String,
        byLog: Bool,
        isEncrypted: Bool = true
    ) throws -> Sample {
        let store = try open(directory + "/" + name, isEncrypted: isEncrypted)
        defer { try? store.close() }
        var log = try MessageLog.recover(PartitionID(1), from: store, watermark: nil).log
        let body = (0..<Self.bodyBytes).map { UInt8(truncatingIfNeeded: $0 &* 131) }
        // A plain row has the same key and size as a row of the log.
        let row = body + [UInt8](repeating: 1, count: try overhead(body))
        var count = 0
        let (start, startWork) = (wallSeconds(), processSeconds())
        var end = start
        repeat {
            for _ in 0..<8 {
                var batch = WriteBatch()
                if byLog {
                    let first = log.lastIndex
                    let entries = (1...batchSize).map { entry(first.advanced(by: $0), body) }
                    try log.append(entries, into: &batch)
                } else {
                    for number in 1...batchSize {
                        batch.put(key(count + number), row, in: LogFamilies.records)
                    }
                }
                try store.write(batch, sync: true)
                if byLog { log.markDurable(log.tail) }
                count += batchSize
            }
            end = wallSeconds()
        } while end - start < seconds
        return Sample(
            rate: Double(count) / (end - start),
            cpu: (processSeconds() - startWork) / Double(count)
        )
    }

    private func entry(_ index: LogIndex, _ body: [UInt8]) -> LogEntry {
        LogEntry(term: Term(1), index: index, clock: HybridTimestamp(index.raw), body: body)
    }

    private func key(_ number: Int) -> [UInt8] {
        var writer = ByteWriter(reserving: 10)
        writer.u16(1)
        writer.u64(UInt64(number))
        return writer.bytes
    }

    /// Returns the number of bytes that the log adds to a body.
    private func overhead(_ body: [UInt8]) throws -> Int {
        let store = MemoryKeyValueStore(families: LogFamilies.all)
        var log = try MessageLog.recover(PartitionID(1), from: store, watermark: nil).log
        var batch = WriteBatch()
        try log.append([entry(LogIndex(1), body)], into: &batch)
        var bare = WriteBatch()
        bare.put(key(1), body, in: LogFamilies.records)
        return batch.byteSize - bare.byteSize
    }

    /// Opens a store with the options that the daemon uses for its log.
    private func open(_ path: String, isEncrypted: Bool) throws -> RocksKeyValueStore {
        let encryption = try RocksOptions.Encryption.keys(
            current: 1,
            table: [1: key],
            storeID: [UInt8](repeating: 9, count: 16)
        )
        return try RocksKeyValueStore(
            RocksOptions(
                path: path,
                families: [
                    RocksFamily(
                        LogFamilies.records,
                        compression: .none,
                        bloomBitsPerKey: 0,
                        insertHintPrefixBytes: 2,
                        compaction: .log
                    ),
                    RocksFamily(LogFamilies.meta, bloomBitsPerKey: 0),
                ],
                encryption: isEncrypted ? encryption : .plain
            )
        )
    }
}
