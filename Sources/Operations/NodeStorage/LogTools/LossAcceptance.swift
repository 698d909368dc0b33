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
/// The administrator must confirm every loss, by the IDs that `log verify` prints. All changes are
/// made in a copy that replaces the log at the end, so a crash leaves either the old or the new
/// log. The old log is kept next to the new one.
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
        let found = try LogTools(recovery: recovery).examine(LogVerifyRequest(), progress)
        let list = LossList(found, copy.corruptFiles)
        guard !list.isEmpty else {
            throw AdminFailure(
                .logIntact,
                "The log is intact. Nothing was changed."
            )
        }
        try check(request.lossIDs, against: list.lossIDs)
        let affected = found.filter { !$0.isClean }
        var marker = try makeMarker(keepsSessions: request.keepSessions == true)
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
            let wasApplied = try affected.contains { one in
                let indexes = try recovery.appliedIndexes(of: one.partition).map(\.index)
                let applied = indexes.max() ?? .zero
                return one.losses.contains { $0.first <= applied }
            }
            var watermarks: [WatermarkEntry] = []
            for one in affected {
                let identity = try recovery.identity(of: one.partition)
                let (rows, mark, time) = try accept(one, as: identity, in: copy.store)
                accepted += rows
                watermarks.append(mark)
                marker.completeUntil = min(marker.completeUntil, time)
            }
            try marker.write(in: files.directory)
            // The state store may hold the only intact copy of what a Raft snapshot contained.
            try raiseRecordedLevel(to: try recovery.retakeCorruptSnapshots())
            if wasApplied { movedStateStore = try moveStateStoreAside() }
            try copy.replaceOriginal(keepingItAt: movedLog)
            logger.log(.warning, "previous log moved aside", [.file: LogValue(movedLog)])
            try files.watermark.save(watermarks)
        } catch { throw AdminFailure(.diskIO, "\(error)") }
        try files.auditSpool.add(offline: AdminRequest(\.logAcceptLoss, request))
        return AcceptLossResponse(
            accepted: accepted,
            oldStateDirectory: movedStateStore,
            oldLogDirectory: movedLog
        )
    }

    /// Makes the previous release refuse the data directory if it cannot read the repaired log.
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

    /// Throws unless all losses are confirmed, because the recovery reads all partitions.
    private func check(_ confirmed: [String], against known: [String]) throws(AdminFailure) {
        let unknown = confirmed.first { !known.contains($0) }.map { "Unknown loss ID \($0)." }
        let missing = known.first { !confirmed.contains($0) }.map { "Missing loss ID \($0)." }
        guard let problem = unknown ?? missing else { return }
        throw AdminFailure(
            .logUnconfirmed,
            "\(problem) Nothing was changed. Confirm all losses together with "
                + "`--confirm-loss \(known.joined(separator: " "))`."
        )
    }

    /// Returns a marker that covers the earlier losses whose recovery has not run yet.
    private func makeMarker(keepsSessions: Bool) throws(AdminFailure) -> LossMarker {
        let earlier: LossMarker?
        do { earlier = try LossMarker.read(in: files.directory) } catch {
            throw AdminFailure(.diskIO, "\(error)")
        }
        guard !keepsSessions || earlier?.keepsSessions != false else {
            throw .badArgument(
                "Cannot keep the sessions, because an earlier loss was accepted without "
                    + "--keep-sessions and its recovery has not run yet. Omit that option."
            )
        }
        let time = earlier?.completeUntil ?? HybridTimestamp(.max)
        return LossMarker(completeUntil: time, keepsSessions: keepsSessions)
    }

    private func accept(
        _ found: LogExamination,
        as identity: LogIdentity?,
        in store: RocksKeyValueStore
    ) throws -> (
        rows: [AcceptLossResponse.Loss], mark: WatermarkEntry, completeUntil: HybridTimestamp
    ) {
        let partition = found.partition
        let acknowledged = files.watermark.found?.expectation(for: partition)
        var log = try MessageLog.recover(partition, from: store, watermark: acknowledged).log
        let completeUntil = found.losses.map { $0.after ?? log.base.clock }.min() ?? log.tail.clock
        try log.acceptLosses(
            found,
            acknowledged: acknowledged,
            identity: identity,
            now: WallTime.now
        ) { try store.write($0, sync: true) }
        let ranges: [LostRange?] = found.losses.isEmpty ? [nil] : found.losses
        let rows = ranges.map { range -> AcceptLossResponse.Loss in
            let indexes = range.map { "\($0.first)-\($0.last)" } ?? "none"
            logger.log(
                .warning,
                "log loss accepted",
                [
                    .partition: LogValue(partition.description), .index: LogValue(indexes),
                    .reason: LogValue(range?.reason ?? "\(found.checkResult)"),
                ]
            )
            return .init(partition: partition.description, indexes: indexes)
        }
        return (rows, log.watermarkEntry, completeUntil)
    }
}
