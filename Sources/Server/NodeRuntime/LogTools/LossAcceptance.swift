package import AdminDefinitions
package import AdminProtocol
import Glibc
import Homeserver
import KeyValue
import LogFiles
package import Logging
import MessageLog
import MultiRaft
import Observability
import Primitives
import Projections
import RocksKeyValue
import Platform

/// `warbler log accept-loss` on the data of a stopped node: what is gone is recorded as lost in
/// the log itself, and the node starts again without it (architecture 2.5).
///
/// Nothing is given up that the operator did not name with the words `log verify` prints. All of it
/// happens in a copy of the log, which takes the log's place at the end: a crash leaves the one or
/// the other, and the log as it was stays beside it.
package struct LossAcceptance {
    let files: NodeFiles
    let logger: Logger

    package init(files: NodeFiles, logger: Logger) {
        self.files = files
        self.logger = logger
    }

    package func run(
        _ request: AcceptLossRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        let copy = try files.undamagedLog()
        let recovery = LogRecovery(log: copy.store, rows: files.state, mark: files.mark.found)
        // All partitions, whatever is asked for: a new mark must know every one of them.
        let everything = LogVerifyRequest()
        let found = try LogTools(recovery: recovery).examine(everything, progress)
        let list = LossList(found, copy.damage)
        let words = request.lossIDs
        guard !list.isEmpty else {
            throw AdminFailure(
                code: "E-LOG-INTACT",
                message: "The log is intact. Nothing was changed."
            )
        }
        try check(words, against: list)
        let wanted = found.compactMap { one in
            let named = list.items.contains {
                $0.examination.partition == one.partition && words.contains($0.word)
            }
            return named
                ? one.keeping { words.contains("\(one.partition):\($0.first)-\($0.last)") } : nil
        }
        try checkIsAlone(recovery)
        try DeferredActs(in: files.directory).add(
            offline: AdminRequest(\.logAcceptLoss, request),
            .begun
        )
        var accepted: [AdminValue] = []
        var movedRows: String?
        let log = files.logDatabase.options.path
        let movedLog = "\(log)-before-loss-\(WallTime.now.milliseconds / 1_000)"
        do {
            let folded = try wanted.contains { one in
                let applied = try recovery.applied(one.partition)
                return one.losses.contains { $0.first <= applied }
            }
            var marks: [MarkEntry] = []
            for one in wanted {
                let identity = try recovery.identity(of: one.partition)
                let (rows, mark) = try accept(one, as: identity, in: copy.store)
                accepted += rows
                marks.append(mark)
            }
            if folded { movedRows = try setRowsAside() }
            try copy.replaceOriginal(keepingItAt: movedLog)
            logger.record(.warning, "previous log moved aside", [.file: LogValue(movedLog)])
            try files.mark.keep(marks)
        } catch { throw AdminFailure(code: "E-DISK-IO", message: "\(error)") }
        try DeferredActs(in: files.directory).add(offline: AdminRequest(\.logAcceptLoss, request))
        let left = list.words.filter { !words.contains($0) }
        return [
            "accepted": .array(accepted), "remaining": .array(left.map { .string($0) }),
            "old_state_directory": movedRows.map { .string($0) } ?? .null,
            "old_log_directory": .string(movedLog),
        ]
    }

    /// Rows say what the log says: those that were folded from lost records make place for new
    /// ones. They are moved before the log is replaced, so that no crash leaves the two at odds.
    /// Returns where they are.
    private func setRowsAside() throws -> String {
        try files.state.close()
        let old = files.directory + "/state"
        let new = old + "-before-loss-\(WallTime.now.milliseconds / 1_000)"
        guard rename(old, new) == 0 else {
            throw StoreError(.ioError, "\(old): \(String(cString: strerror(errno)))")
        }
        // Or a power cut could bring them back beside a log that says otherwise.
        try NodeFiles.syncFolder(of: new)
        logger.record(.warning, "previous state store moved aside", [.file: LogValue(new)])
        return new
    }

    /// Also where no record is known to be lost: a damaged file may have held a promise that others rely on.
    private func checkIsAlone(
        _ recovery: LogRecovery<RocksKeyValueStore, RocksKeyValueStore>
    ) throws(AdminFailure) {
        let isShared: Bool
        do { isShared = try recovery.isHeldElsewhere() } catch {
            throw AdminFailure(code: "E-DISK-IO", message: "\(error)")
        }
        guard isShared else { return }
        throw AdminFailure(
            code: "E-LOG-REPLICATED",
            message:
                "This node is a member of a cluster, and the other nodes have copies of its log. "
                + "Start the node, and it repairs its log from them. If the other nodes are "
                + "permanently lost, start this node and run `warbler cluster recover`."
        )
    }

    private func check(_ words: [String], against list: LossList) throws(AdminFailure) {
        let known = list.words
        guard !words.isEmpty else {
            throw AdminFailure(
                code: "E-LOG-UNCONFIRMED",
                message:
                    "Pass the IDs of the losses to accept to --confirm-loss: \(known.joined(separator: " "))"
            )
        }
        for word in words where !known.contains(word) {
            throw AdminFailure(
                code: "E-LOG-UNCONFIRMED",
                message:
                    "Unknown loss ID \(word). The valid IDs are: \(known.joined(separator: " "))"
            )
        }
        // The end comes first: the record of another loss would take an index that was promised.
        for item in list.items where item.isEnd && !words.contains(item.word) {
            let partition = item.examination.partition
            guard
                !list.items.contains(where: {
                    $0.examination.partition == partition && words.contains($0.word)
                })
            else {
                throw AdminFailure(
                    code: "E-LOG-UNCONFIRMED",
                    message:
                        "The end of the log of partition \(partition) is also lost and must be "
                        + "accepted at the same time. Add \(item.word) to --confirm-loss."
                )
            }
        }
        guard !list.isMarkMissing || known.allSatisfy(words.contains) else {
            throw AdminFailure(
                code: "E-LOG-UNCONFIRMED",
                message:
                    "The durability watermark is missing, so you must confirm all losses together: "
                    + known.joined(separator: " ")
            )
        }
        guard list.damage.isEmpty || known.allSatisfy(words.contains) else {
            throw AdminFailure(
                code: "E-LOG-UNCONFIRMED",
                message:
                    "A corrupt file can only be discarded completely, so you must confirm all losses together: "
                    + known.joined(separator: " ")
            )
        }
    }

    private func accept(
        _ wanted: LogExamination,
        as identity: LogIdentity?,
        in store: RocksKeyValueStore
    ) throws -> (rows: [AdminValue], mark: MarkEntry) {
        let partition = wanted.partition
        let promised = files.mark.found?.expectation(for: partition)
        var log = try MessageLog.recover(partition, from: store, mark: promised).log
        try log.giveUp(
            wanted,
            promised: promised,
            identity: identity,
            now: WallTime.now
        ) { try store.write($0, sync: true) }
        let stretches: [LostStretch?] = wanted.losses.isEmpty ? [nil] : wanted.losses
        let rows = stretches.map { stretch -> AdminValue in
            let indexes = stretch.map { "\($0.first)-\($0.last)" } ?? "none"
            logger.record(
                .warning,
                "log loss accepted",
                [
                    .partition: LogValue(partition.description), .index: LogValue(indexes),
                    .reason: LogValue(stretch?.reason ?? "\(wanted.verdict)"),
                ]
            )
            return ["partition": .string(partition.description), "indexes": .string(indexes)]
        }
        return (rows, log.markEntry)
    }
}
