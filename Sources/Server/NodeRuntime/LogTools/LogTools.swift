package import AdminDefinitions
package import AdminProtocol
import Glibc
import Homeserver
package import KeyValue
import MessageLog
package import MultiRaft
package import Primitives
import Projections
package import RocksKeyValue
import Platform

/// Looks at the log, of a running node or a stopped one, with the verdicts of a start.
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
            throw AdminFailure(code: "E-DISK-CORRUPT", message: "\(error)")
        }
    }

    /// Reads every record of the log, follows every chain, checks every body, and holds the end
    /// of each against the mark.
    func examine(
        _ request: LogVerifyRequest,
        _ progress: (AdminValue) -> Void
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

    /// - Parameter damage: Of the files this log was copied from.
    package func verify(
        _ request: LogVerifyRequest,
        _ progress: (AdminValue) -> Void,
        damage: [DatabaseCopy.Damage] = []
    ) throws(AdminFailure) -> AdminValue {
        let found = try examine(request, progress)
        return [
            "intact_entries": .integer(Int64(found.reduce(0) { $0 + $1.intact })),
            "corrupt": .array(LossList(found, damage).rows),
            "corrupt_files": .array(damage.map { .string("log/\($0)") }),
        ]
    }

    /// Headers and kinds of facts; never content.
    package func inspect(_ request: LogInspectRequest) throws(AdminFailure) -> AdminValue {
        guard let partition = PartitionID(argument: request.partition)
        else { throw .badArgument(Self.invalidPartition) }
        let log = try storing { try recovery.recover(partition).log }
        let first = max(
            UInt64(clamping: request.from ?? 1),
            log.firstIndex.raw
        )
        let count = min(UInt64(clamping: request.count ?? 20), 1_000)
        var records: [AdminValue] = []
        var index = first
        while index <= log.lastIndex.raw, index < first + count {
            let record = try storing { try log.record(at: LogIndex(index)) }
            var members: [AdminValue.Member] = [
                .init("index", .integer(Int64(index))),
                .init("term", .integer(Int64(record.header.term.raw))),
                .init("kind", .string("\(record.header.kind)")),
                .init("retention", record.header.retention == .kept ? "permanent" : "compactable"),
                .init("timestamp", .integer(Int64(record.header.clock.milliseconds))),
                .init("bytes", .integer(Int64(record.body?.count ?? 0))),
                .init("blank", .bool(record.entry.isBlank)),
                .init("chain_hash", .string("\(record.chain)")),
                .init("facts", .array(facts(of: record))),
            ]
            if record.header.kind == .lossAccepted, let body = record.body,
                let notice = try? LossNotice(decoding: body)
            {
                members.append(.init("lost_indexes", .string("\(notice.first)-\(notice.last)")))
                members.append(.init("reason", .string(notice.reason)))
            }
            records.append(.object(members))
            index += 1
        }
        return ["entries": .array(records)]
    }

    private func facts(of record: LogRecord) -> [AdminValue] {
        guard record.header.kind == .facts, let body = record.body else { return [] }
        return ((try? EntryBody.decode(body[...])) ?? []).map {
            .string("\(type(of: $0.payload))")
        }
    }
}

/// What is wrong with a node's logs, each with the word that gives it up.
struct LossList {
    /// Gives up whatever else was promised, when the mark is gone and nobody knows what it was.
    static let mark = "watermark"

    struct Item {
        let word: String
        let examination: LogExamination
        /// Nil: no record is known to be missing, but a promise is.
        let stretch: LostStretch?

        var isEnd: Bool {
            guard case .amnesia = examination.verdict else { return false }
            return stretch == examination.losses.first
        }
    }

    let items: [Item]
    let isMarkMissing: Bool
    /// Files that the log was copied around.
    let damage: [DatabaseCopy.Damage]

    init(_ found: [LogExamination], _ damage: [DatabaseCopy.Damage]) {
        self.damage = damage
        isMarkMissing = found.contains { $0.verdict == .amnesia(.markMissing) }
        items = found.flatMap { one -> [Item] in
            if one.losses.isEmpty, !one.isClean {
                let isMark = one.verdict == .amnesia(.markMissing)
                let word = isMark ? Self.mark : "\(one.partition):hard-state"
                return [Item(word: word, examination: one, stretch: nil)]
            }
            return one.losses.map {
                Item(
                    word: "\(one.partition):\($0.first)-\($0.last)",
                    examination: one,
                    stretch: $0
                )
            }
        }
    }

    var isEmpty: Bool { items.isEmpty && damage.isEmpty }

    /// One word each, in order. A damaged file goes with the records that were lost with it; it has
    /// a word of its own only where there are none.
    var words: [String] {
        var words: [String] = []
        for item in items where !words.contains(item.word) { words.append(item.word) }
        return words.isEmpty ? damage.map(\.file) : words
    }

    var rows: [AdminValue] {
        guard !items.isEmpty else {
            return damage.map {
                row(word: $0.file, "\($0); no log entries are affected", partition: "-")
            }
        }
        var isMarkTold = false
        return items.compactMap { item in
            guard let stretch = item.stretch else {
                let isMark = item.word == Self.mark
                if isMark, isMarkTold { return nil }
                isMarkTold = isMarkTold || isMark
                var reason = ""
                if case .amnesia(let why) = item.examination.verdict { reason = why.description }
                let partition = isMark ? "all" : item.examination.partition.description
                return row(word: item.word, reason, partition: partition)
            }
            return [
                "partition": .string(item.examination.partition.description),
                "first_index": .integer(Int64(stretch.first.raw)),
                "last_index": .integer(Int64(stretch.last.raw)),
                "bytes": .integer(Int64(stretch.storedBytes)),
                "previous_entry_at": stretch.after.map { .integer(Int64($0.milliseconds)) }
                    ?? .null,
                "next_entry_at": stretch.before.map { .integer(Int64($0.milliseconds)) } ?? .null,
                "loss_id": .string(item.word),
                "reason": .string(stretch.reason + consequence(item)),
            ]
        }
    }

    private func consequence(_ item: Item) -> String {
        item.examination.partition == .keys
            ? " (these entries contain encryption keys, so the data that they encrypt would also be lost; "
                + "restore a backup if you have one)"
            : ""
    }

    private func row(word: String, _ reason: String, partition: String) -> AdminValue {
        [
            "partition": .string(partition), "first_index": .null, "last_index": .null,
            "bytes": .integer(0),
            "previous_entry_at": .null, "next_entry_at": .null, "loss_id": .string(word),
            "reason": .string(reason),
        ]
    }
}

extension PartitionID {
    /// As the command line has it: a number, or the name of one that has a name.
    init?(argument: AdminValue) {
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

/// `2026-11-21T10:15:02Z`
package func utc(_ clock: HybridTimestamp) -> String { utc(clock.wallTime) }
