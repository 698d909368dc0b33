package import AdminProtocol
import Glibc
import Homeserver
import KeyValue
package import Logging
package import MatrixModel
import MessageLog
import MultiRaft
import Observability
import Platform
import Primitives
import Projections
import RocksKeyValue

/// The command `warbler log accept-loss`, which runs on the data of a stopped node. It records the
/// losses in the log itself, so that the node can start without the lost entries.
///
/// Only losses that the administrator names, by the IDs that `log verify` prints, are accepted. All
/// changes are made in a copy that replaces the log at the end, so a crash leaves either the old or
/// the new log. The old log is kept next to the new one.
package struct LossAcceptance {
    let files: NodeFiles
    let logger: Logger

    package init(files: NodeFiles, logger: Logger) {
        self.files = files
        self.logger = logger
    }

    package func run(
        _ request: AcceptLossRequest,
        _ progress: (JSONValue) -> Void
    ) throws(AdminFailure) -> AcceptLossResponse {
        let copy = try files.salvagedLog()
        let recovery = LogRecovery(
            log: copy.store,
            rows: files.state,
            watermark: files.watermark.found,
            release: BuildInfo.release
        )
        // Examine all partitions regardless of the request, because a new watermark must cover
        // every one.
        let everything = LogVerifyRequest()
        let found = try LogTools(recovery: recovery).examine(everything, progress)
        let list = LossList(found, copy.corruptFiles)
        let lossIDs = request.lossIDs
        guard !list.isEmpty else {
            throw AdminFailure(
                .logIntact,
                "The log is intact. Nothing was changed."
            )
        }
        try check(lossIDs, against: list, keepsSessions: request.keepSessions == true)
        let wanted = found.compactMap { one in
            let named = list.items.contains {
                $0.examination.partition == one.partition && lossIDs.contains($0.lossID)
            }
            return named
                ? one.keeping { lossIDs.contains("\(one.partition):\($0.first)-\($0.last)") } : nil
        }
        try checkIsUnreplicated(recovery)
        try files.auditSpool.add(
            offline: AdminRequest(\.logAcceptLoss, request),
            .begun
        )
        var accepted: [AcceptLossResponse.Loss] = []
        var movedStateStore: String?
        let log = files.logDatabase.options.path
        let movedLog = "\(log)-before-loss-\(WallTime.now.milliseconds / 1_000)"
        do {
            let wasApplied = try wanted.contains { one in
                let indexes = try recovery.appliedIndexes(of: one.partition).map(\.index)
                let applied = indexes.max() ?? .zero
                return one.losses.contains { $0.first <= applied }
            }
            var watermarks: [WatermarkEntry] = []
            var completeUntil = HybridTimestamp(.max)
            for one in wanted {
                let identity = try recovery.identity(of: one.partition)
                let (rows, mark, time) = try accept(one, as: identity, in: copy.store)
                accepted += rows
                watermarks.append(mark)
                completeUntil = min(completeUntil, time)
            }
            if request.keepSessions != true {
                try LossMarker.write(completeUntil: completeUntil, in: files.directory)
            }
            // The state store may hold the only intact copy of what a Raft snapshot contained.
            try raiseRecordedLevel(to: try recovery.retakeCorruptSnapshots())
            if wasApplied { movedStateStore = try moveStateStoreAside() }
            try copy.replaceOriginal(keepingItAt: movedLog)
            logger.log(.warning, "previous log moved aside", [.file: LogValue(movedLog)])
            try files.watermark.save(watermarks)
        } catch { throw AdminFailure(.diskIO, "\(error)") }
        try files.auditSpool.add(offline: AdminRequest(\.logAcceptLoss, request))
        let left = list.lossIDs.filter { !lossIDs.contains($0) }
        return AcceptLossResponse(
            accepted: accepted,
            remaining: left,
            oldStateDirectory: movedStateStore,
            oldLogDirectory: movedLog
        )
    }

    /// Ends the option to roll back if the previous release cannot read the repaired log, so that
    /// `cluster status` no longer offers it.
    private func raiseRecordedLevel(to level: FeatureLevel) throws {
        guard try DataDirectoryIdentity.raiseLevel(to: level, in: files.directory) else { return }
        logger.log(.warning, "repaired snapshots prevent a rollback to the previous release")
    }

    /// Moves aside a state store that contains the effects of lost entries, so that it is rebuilt,
    /// and returns its new path. This happens before the log is replaced, so that a crash cannot
    /// leave the two inconsistent.
    private func moveStateStoreAside() throws -> String {
        try files.state.close()
        let old = files.directory + "/state"
        let new = old + "-before-loss-\(WallTime.now.milliseconds / 1_000)"
        guard rename(old, new) == 0 else {
            throw StoreError(.ioError, "\(old): \(String(cString: strerror(errno)))")
        }
        // Otherwise a power failure could restore the old state store next to the new log.
        try NodeFiles.syncParentDirectory(of: new)
        logger.log(.warning, "previous state store moved aside", [.file: LogValue(new)])
        return new
    }

    /// Throws if other nodes have copies of the log. This applies even if no entry is known to be
    /// lost, because a corrupt file may have held an acknowledgement that other nodes rely on.
    private func checkIsUnreplicated(
        _ recovery: LogRecovery<RocksKeyValueStore, RocksKeyValueStore>
    ) throws(AdminFailure) {
        let isShared: Bool
        do { isShared = try recovery.isReplicatedElsewhere() } catch {
            throw AdminFailure(.diskIO, "\(error)")
        }
        guard isShared else { return }
        throw AdminFailure(
            .logReplicated,
            "This node is a member of a cluster, and the other nodes have copies of its log. "
                + "Start the node, and it repairs its log from them. If the other nodes are "
                + "permanently lost, start this node and run `warbler cluster recover`."
        )
    }

    private func check(
        _ lossIDs: [String],
        against list: LossList,
        keepsSessions: Bool
    ) throws(AdminFailure) {
        let known = list.lossIDs
        guard !lossIDs.isEmpty else {
            throw AdminFailure(
                .logUnconfirmed,
                "Pass the IDs of the losses to accept to --confirm-loss: \(known.joined(separator: " "))"
            )
        }
        for lossID in lossIDs where !known.contains(lossID) {
            throw AdminFailure(
                .logUnconfirmed,
                "Unknown loss ID \(lossID). The valid IDs are: \(known.joined(separator: " "))"
            )
        }
        // A lost end must be accepted first. Otherwise the entry that records another loss would
        // reuse an acknowledged index.
        for item in list.items where item.isEnd && !lossIDs.contains(item.lossID) {
            let partition = item.examination.partition
            guard
                !list.items.contains(where: {
                    $0.examination.partition == partition && lossIDs.contains($0.lossID)
                })
            else {
                throw AdminFailure(
                    .logUnconfirmed,
                    "The end of the log of partition \(partition) is also lost and must be "
                        + "accepted at the same time. Add \(item.lossID) to --confirm-loss."
                )
            }
        }
        let reason: String? =
            if list.isWatermarkMissing {
                "The durability watermark is missing"
            } else if !list.corruption.isEmpty {
                "A corrupt file can only be discarded completely"
            } else if !keepsSessions {
                "The recovery at the next start reads all partitions"
            } else {
                nil
            }
        guard let reason, !known.allSatisfy(lossIDs.contains) else { return }
        throw AdminFailure(
            .logUnconfirmed,
            "\(reason), so you must confirm all losses together: \(known.joined(separator: " "))"
        )
    }

    private func accept(
        _ wanted: LogExamination,
        as identity: LogIdentity?,
        in store: RocksKeyValueStore
    ) throws -> (
        rows: [AcceptLossResponse.Loss], mark: WatermarkEntry, completeUntil: HybridTimestamp
    ) {
        let partition = wanted.partition
        let acknowledged = files.watermark.found?.expectation(for: partition)
        var log = try MessageLog.recover(partition, from: store, watermark: acknowledged).log
        let completeUntil = wanted.losses.map { $0.after ?? log.base.clock }.min() ?? log.tail.clock
        try log.acceptLosses(
            wanted,
            acknowledged: acknowledged,
            identity: identity,
            now: WallTime.now
        ) { try store.write($0, sync: true) }
        let ranges: [LostRange?] = wanted.losses.isEmpty ? [nil] : wanted.losses
        let rows = ranges.map { range -> AcceptLossResponse.Loss in
            let indexes = range.map { "\($0.first)-\($0.last)" } ?? "none"
            logger.log(
                .warning,
                "log loss accepted",
                [
                    .partition: LogValue(partition.description), .index: LogValue(indexes),
                    .reason: LogValue(range?.reason ?? "\(wanted.checkResult)"),
                ]
            )
            return .init(partition: partition.description, indexes: indexes)
        }
        return (rows, log.watermarkEntry, completeUntil)
    }
}
