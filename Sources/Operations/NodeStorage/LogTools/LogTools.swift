package import AdminProtocol
import Glibc
import Homeserver
package import KeyValue
package import MatrixModel
import MessageLog
package import MultiRaft
import Platform
package import Primitives
import Projections
package import RocksKeyValue

/// The commands that verify and inspect the log of a running or stopped node. They apply the same
/// checks as startup.
package struct LogTools<Log: KeyValueReader, Rows: KeyValueReader> {
    let recovery: LogRecovery<Log, Rows>

    package init(recovery: LogRecovery<Log, Rows>) {
        self.recovery = recovery
    }

    private static var invalidPartition: String {
        "Invalid partition. Specify a number from 0 to 65535, `keys` or `audit`."
    }

    private func partitions(_ request: LogVerifyRequest) throws(AdminFailure) -> [PartitionID] {
        if let number = request.partition {
            guard let partition = PartitionID(argument: number) else {
                throw .badArgument(Self.invalidPartition)
            }
            return [partition]
        }
        return try storing { try recovery.partitions() }
    }

    private func storing<Value>(_ body: () throws -> Value) throws(AdminFailure) -> Value {
        do { return try body() } catch {
            throw AdminFailure(.diskCorrupt, "\(error)")
        }
    }

    /// Reads every log entry, verifies the hash chains and bodies, and compares the end of each log
    /// with the durability watermark.
    func examine(
        _ request: LogVerifyRequest,
        _ progress: (JSONValue) -> Void
    ) throws(AdminFailure) -> [LogExamination] {
        let all = try partitions(request)
        var found: [LogExamination] = []
        for (done, partition) in all.enumerated() {
            found.append(
                try storing {
                    try recovery.examine(partition) { index in
                        progress([
                            "partition": .string(partition.description),
                            "index": .integer(Int64(index.raw)),
                        ])
                    }
                }
            )
            progress([
                "partitions_done": .integer(Int64(done + 1)),
                "partitions": .integer(Int64(all.count)),
            ])
        }
        return found
    }

    /// Runs `warbler log verify`.
    ///
    /// - Parameter corruption: The corruption in the files from which this log was copied.
    package func verify(
        _ request: LogVerifyRequest,
        _ progress: (JSONValue) -> Void,
        corruption: [DatabaseCopy.CorruptFile] = []
    ) throws(AdminFailure) -> LogVerifyResponse {
        let found = try examine(request, progress)
        let snapshots = try storing {
            try found.map(\.partition).filter(recovery.hasCorruptSnapshot)
        }
        var response = LogVerifyResponse(
            intactEntries: Int64(found.reduce(0) { $0 + $1.intact }),
            corrupt: LossList(found, corruption).rows,
            corruptFiles: corruption.map { "log/\($0)" }
        )
        if !snapshots.isEmpty { response.corruptSnapshots = snapshots.map(\.description) }
        return response
    }

    /// Returns the headers of log entries and the kinds of their facts, but never their content.
    package func inspect(_ request: LogInspectRequest) throws(AdminFailure) -> LogInspectResponse {
        guard let partition = PartitionID(argument: request.partition)
        else { throw .badArgument(Self.invalidPartition) }
        let log = try storing { try recovery.recover(partition).log }
        let first = max(
            UInt64(clamping: request.from ?? 1),
            log.firstIndex.raw
        )
        let count = min(UInt64(clamping: request.count ?? 20), 1_000)
        var records: [LogInspectResponse.Entry] = []
        var index = first
        while index <= log.lastIndex.raw, index < first + count {
            let record = try storing { try log.record(at: LogIndex(index)) }
            var entry = LogInspectResponse.Entry(
                index: Int64(index),
                term: Int64(record.header.term.raw),
                kind: "\(record.header.kind)",
                timestamp: Int64(record.header.clock.milliseconds),
                bytes: Int64(record.body.count),
                blank: record.entry.isBlank,
                chainHash: "\(record.chain)",
                facts: facts(of: record)
            )
            if record.header.kind == .lossAccepted,
                let notice = try? LossNotice(decoding: record.body)
            {
                entry.lostIndexes = "\(notice.first)-\(notice.last)"
                entry.reason = notice.reason
            }
            records.append(entry)
            index += 1
        }
        return LogInspectResponse(entries: records)
    }

    private func facts(of record: LogRecord) -> [String] {
        guard record.header.kind == .facts else { return [] }
        return ((try? EntryBody.decode(record.body[...])) ?? []).map { "\(type(of: $0.payload))" }
    }
}

/// The losses in a node's logs, each with the ID that an administrator passes to accept it.
struct LossList {
    /// The loss ID for a missing watermark. It accepts the loss of any acknowledged writes, whose
    /// extent is then unknown.
    static let watermarkID = "watermark"

    struct Item {
        let lossID: String
        let examination: LogExamination
        /// The lost entries, or nil if no entry is known to be missing but acknowledged state is.
        let range: LostRange?
    }

    let items: [Item]
    /// The corrupt files that were skipped when the log was copied.
    let corruption: [DatabaseCopy.CorruptFile]

    init(_ found: [LogExamination], _ corruption: [DatabaseCopy.CorruptFile]) {
        self.corruption = corruption
        items = found.flatMap { one -> [Item] in
            if one.losses.isEmpty, !one.isClean {
                let isWatermark = one.checkResult == .durabilityViolation(.watermarkMissing)
                let lossID = isWatermark ? Self.watermarkID : "\(one.partition):hard-state"
                return [Item(lossID: lossID, examination: one, range: nil)]
            }
            return one.losses.map {
                Item(
                    lossID: "\(one.partition):\($0.first)-\($0.last)",
                    examination: one,
                    range: $0
                )
            }
        }
    }

    var isEmpty: Bool { items.isEmpty && corruption.isEmpty }

    /// The distinct loss IDs, in order. A corrupt file has an ID of its own only if no entries were
    /// lost.
    var lossIDs: [String] {
        var lossIDs: [String] = []
        for item in items where !lossIDs.contains(item.lossID) { lossIDs.append(item.lossID) }
        return lossIDs.isEmpty ? corruption.map(\.file) : lossIDs
    }

    var rows: [LogVerifyResponse.Loss] {
        guard !items.isEmpty else {
            return corruption.map {
                row(lossID: $0.file, "\($0); no log entries are affected", partition: "-")
            }
        }
        var isWatermarkListed = false
        return items.compactMap { item in
            guard let range = item.range else {
                let isWatermark = item.lossID == Self.watermarkID
                if isWatermark, isWatermarkListed { return nil }
                isWatermarkListed = isWatermarkListed || isWatermark
                var reason = ""
                if case .durabilityViolation(let why) = item.examination.checkResult {
                    reason = why.description
                }
                let partition = isWatermark ? "all" : item.examination.partition.description
                return row(lossID: item.lossID, reason, partition: partition)
            }
            return .init(
                partition: item.examination.partition.description,
                firstIndex: Int64(range.first.raw),
                lastIndex: Int64(range.last.raw),
                bytes: Int64(range.storedBytes),
                previousEntryAt: range.after.map { Int64($0.milliseconds) },
                nextEntryAt: range.before.map { Int64($0.milliseconds) },
                lossID: item.lossID,
                reason: range.reason + consequence(item)
            )
        }
    }

    private func consequence(_ item: Item) -> String {
        item.examination.partition == .keys
            ? " (these entries contain encryption keys, so the data that they encrypt would also be lost; "
                + "restore a backup if you have one)"
            : ""
    }

    private func row(lossID: String, _ reason: String, partition: String) -> LogVerifyResponse.Loss
    {
        .init(
            partition: partition,
            firstIndex: nil,
            lastIndex: nil,
            bytes: 0,
            previousEntryAt: nil,
            nextEntryAt: nil,
            lossID: lossID,
            reason: reason
        )
    }
}

extension PartitionID {
    /// Parses a command-line argument: a partition number, `keys` or `audit`.
    init?(argument: JSONValue) {
        if let number = argument.integer ?? argument.string.flatMap({ Int64($0) }) {
            guard let raw = UInt16(exactly: number) else { return nil }
            self.init(raw)
        } else {
            let named = [PartitionID.keys, .audit].first { $0.description == argument.string }
            guard let named else { return nil }
            self = named
        }
    }
}

/// Formats a timestamp as, for example, `2026-11-21T10:15:02Z`.
package func utc(_ clock: HybridTimestamp) -> String { utc(clock.wallTime) }
