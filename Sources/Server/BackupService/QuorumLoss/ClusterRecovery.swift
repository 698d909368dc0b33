package import AdminDefinitions
package import AdminProtocol
import Backups
package import Configuration
import Dispatch
import Encryption
import Glibc
import KeyFiles
import MultiRaft
package import NodeRuntime
import Partitions
import Primitives
import Synchronization
import RocksKeyValue
import Platform

/// A cluster whose majority is gone for good goes on from what is left. Asked of a node that may never be ready.
package struct ClusterRecovery: Sendable {
    let view: ClusterView
    let files: NodeFiles
    let configuration: Configuration
    let mode: StoreMode

    package init(view: ClusterView, files: NodeFiles, configuration: Configuration, mode: StoreMode)
    {
        self.view = view
        self.files = files
        self.configuration = configuration
        self.mode = mode
    }

    private static let turn = Mutex(())

    private var node: RocksNode { view.node }

    package func run(
        _ request: RecoverRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        try checkMajorityIsLost()
        do {
            // Not in the turn of a drill: that may take hours.
            let check = RebuildCheck(files, for: "recovery")
            let result = try Self.turn.withLockIfAvailable { _ in
                try check.clear()
                defer { try? check.clear() }
                let store = try check.makeStore()
                defer { try? store.close(flushing: false) }
                var keys = try check.makeRows([.keys], in: store)
                let picture = try view.picture()
                var survivor = try SurvivorSource(
                    SnapshotSource(node: node, directory: files.directory),
                    others: picture.nodes.map(\.id).filter {
                        $0 != node.number && picture.isUp($0)
                    },
                    by: view.links,
                    keys: &keys
                )
                return try run(&survivor, isMeant: request.confirm, progress)
            }
            if let result { return result }
            throw AdminFailure(
                code: "E-ADMIN-BUSY",
                message: "Quorum loss recovery is already in progress on this node."
            )
        } catch { throw AdminFailure.backup(error) }
    }

    private func run(
        _ survivor: inout SurvivorSource,
        isMeant: Bool,
        _ progress: (AdminValue) -> Void
    ) throws -> AdminValue {
        let rows = try remains(survivor)
        let moment = survivor.agreed?.moment ?? .zero
        // Machines whose time was set back go on behind what they had recorded.
        let isAhead = moment.wallTime > WallTime.now
        guard isMeant else {
            return [
                "complete_until": .integer(Int64(moment.milliseconds)),
                "partitions": .array(rows),
                "next_step": .string(
                    (isAhead ? "The cluster's clock is ahead of this machine's clock. " : "")
                        + "This was a dry run. Writes after \(utc(moment)) may be lost, "
                        + "and the other nodes will be removed permanently. To proceed, "
                        + "run `warbler cluster recover --yes`."
                ),
            ]
        }
        let directory = configuration.data.directory
        var settings = configuration
        settings.data.directory = RecoveredFolder.path(in: directory)
        try RecoveredFolder.remove(settings.data.directory)
        try checkRoom(in: directory)
        try NodeFiles.makeFolder(settings.data.directory)
        var isWhole = false
        // There are keys in it, which nobody would destroy.
        defer { if !isWhole { try? RecoveredFolder.remove(settings.data.directory) } }
        let end = survivor.manifest.clock
        let folder = RestoredFolder(configuration: settings, mode: mode, root: files.root)
        let written = try folder.fill(from: &survivor, until: end) {
            progress(["percent": .integer(Int64($0)), "remaining_seconds": .integer(Int64($1))])
        }
        // It took a while: the others may have come back.
        try checkMajorityIsLost()
        isWhole = true
        if configuration.keys.provider == .env {
            let key = hexadecimal(files.root.secret.exposedBytes)
            RecoveredFolder.rootKey.withLock { $0 = (configuration.keys.variable, key) }
        }
        try RecoveredFolder.commit(in: directory)
        // The answer goes out first.
        DispatchQueue.global().asyncAfter(deadline: .now() + 0.2) { kill(getpid(), SIGTERM) }
        return [
            "complete_until": .integer(Int64(moment.milliseconds)),
            "entries": .integer(Int64(written.records)),
            "corrupt_entries": .integer(Int64(survivor.lost)),
        ]
    }

    private func checkMajorityIsLost() throws(AdminFailure) {
        let picture = try view.picture()
        // Damaged copies are to be had from others, too: where there is nobody, what is left of them must do.
        let lacksCopies = picture.awaited > 0
        guard
            !lacksCopies
                || !picture.nodes.contains(where: { $0.id != picture.own && picture.isUp($0.id) })
        else {
            throw AdminFailure(
                code: "E-CLUSTER-QUORUM",
                message:
                    """
                    Some replicas on this node are missing or corrupt, and other nodes are \
                    running. Run the recovery on one of those nodes. If their replicas are \
                    also incomplete, stop those nodes and try again here.
                    """
            )
        }
        guard lacksCopies || !picture.withoutQuorum.isEmpty else {
            throw AdminFailure(
                code: "E-CLUSTER-QUORUM",
                message: "The cluster still has a quorum, so quorum loss recovery is not "
                    + "needed. See `warbler cluster status`."
            )
        }
    }

    /// The log is written once more, and folded.
    private func checkRoom(in directory: String) throws {
        let size = try ["log", "state"].reduce(0) { size, name in
            try fileNames(in: "\(directory)/\(name)").reduce(size) {
                $0 + fileSize("\(directory)/\(name)/\($1)")
            }
        }
        let free = DiskReserve(configuration).freeBytes
        guard free > UInt64(size) else {
            throw AdminFailure(
                code: "E-DISK-LOW",
                message:
                    "Quorum loss recovery needs \(size >> 20) MiB of free space in "
                    + "\(directory), but only \(free >> 20) MiB is available. Free some "
                    + "space and try again."
            )
        }
    }

    /// What there is of each partition.
    private func remains(_ survivor: SurvivorSource) throws -> [AdminValue] {
        let heard = try view.picture().groups
        return try survivor.partitions.map { partition in
            let (last, other) = try survivor.end(of: partition)
            let completeUntil = survivor.wholeUntil[partition] ?? .zero
            let applied = survivor.agreed?.ends[partition] ?? .zero
            let committed = heard.first { $0.partition == partition }?.committed ?? .zero
            return [
                "partition": .string(partition.description),
                "complete_until": .integer(Int64(completeUntil.milliseconds)),
                "entries": .integer(Int64(last.raw)),
                "source": other.map { .string("node \($0)") } ?? "this node",
                "unacknowledged_entries": .integer(Int64(last.raw - min(last.raw, applied.raw))),
                "missing_entries": .integer(
                    Int64(
                        max(
                            committed.raw - min(committed.raw, last.raw),
                            survivor.damaged[partition] ?? 0
                        )
                    )
                ),
            ]
        }
    }
}
