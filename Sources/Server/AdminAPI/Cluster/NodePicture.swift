import AdminProtocol
package import Configuration
import Encryption
package import HTTPService
import Homeserver
import KeyValue
import Media
import MultiRaft
package import NodeRuntime
import Observability
import Partitions
import Primitives
package import Reading
import RocksKeyValue
import Platform

/// What `warbler status` shows of a running node.
package struct NodePicture: Sendable {
    let configuration: Configuration
    let node: RocksNode
    let reading: ReadService
    let waitingSyncs: @Sendable () -> Int
    let files: NodeFiles
    let server: HTTPServer
    let upkeep: Upkeep
    let disk: DiskReserve
    let rotation: KeyRotation
    let health: Health
    let rings: ClusterRings
    let keeper: BlobKeeper
    let directory: DirectoryWatch?
    private let started = WallTime.now

    package init(
        configuration: Configuration,
        node: RocksNode,
        reading: ReadService,
        waitingSyncs: @escaping @Sendable () -> Int,
        files: NodeFiles,
        server: HTTPServer,
        upkeep: Upkeep,
        disk: DiskReserve,
        rotation: KeyRotation,
        health: Health,
        rings: ClusterRings,
        keeper: BlobKeeper,
        directory: DirectoryWatch?
    ) {
        self.configuration = configuration
        self.node = node
        self.reading = reading
        self.waitingSyncs = waitingSyncs
        self.files = files
        self.server = server
        self.upkeep = upkeep
        self.disk = disk
        self.rotation = rotation
        self.health = health
        self.rings = rings
        self.keeper = keeper
        self.directory = directory
    }

    func value() throws -> AdminValue {
        let http = server.statistics
        let readiness = health.report.object ?? []
        return .object(
            readiness + [
                .init("version", .string(BuildInfo.version)),
                .init("server_name", .string(node.serverName)),
                .init("started_at", .integer(Int64(started.milliseconds))),
                .init(
                    "uptime_seconds",
                    .integer(Int64(WallTime.now.milliseconds(since: started) / 1_000))
                ),
                .init("connections", .integer(Int64(http.connectionsOpen))),
                .init("requests_in_flight", .integer(Int64(http.requestsInFlight))),
                .init("waiting_syncs", .integer(Int64(waitingSyncs()))),
                .init(
                    "to_device_messages_dropped",
                    .integer(Int64(reading.messagesDropped))
                ),
                .init("log", try logFigures()),
                .init("state", try stateFigures()),
                .init("disk", diskFigures),
                .init("media", keeper.figures),
                .init("keys", try keyFigures()),
                .init(
                    "security",
                    SecurityStatus(configuration, thumbnails: keeper.library.thumbnails.status)
                        .report
                ),
            ] + (directory?.line ?? []) + [.init("partitions", partitions)]
        )
    }

    private func bytes(of store: RocksKeyValueStore) throws -> AdminValue {
        let files = try RocksKeyValueStore.storedFiles(in: store.path)
        return .integer(Int64(files.reduce(0) { $0 + $1.bytes }))
    }

    /// Of this run, but for the bytes on disk.
    private func logFigures() throws -> AdminValue {
        let counters = node.storageStatistics
        return [
            "disk_bytes": try bytes(of: files.log),
            "entries_written": .integer(Int64(counters.entries)),
            "fsyncs": .integer(Int64(counters.syncs)),
            "written_bytes": .integer(Int64(counters.bytes)),
        ]
    }

    private func stateFigures() throws -> AdminValue {
        let unflushed = node.unflushed
        return [
            "disk_bytes": try bytes(of: files.state),
            "unflushed_entries": .integer(Int64(unflushed.entries)),
            "unflushed_bytes": .integer(Int64(unflushed.bytes)),
            "last_flush_at": upkeep.lastFlush.map { .integer(Int64($0.milliseconds)) } ?? .null,
        ]
    }

    private var diskFigures: AdminValue {
        [
            "free_bytes": .integer(Int64(clamping: disk.freeBytes)),
            "reserve_low_bytes": .integer(Int64(clamping: disk.lowBytes)),
            "reserve_critical_bytes": .integer(Int64(clamping: disk.criticalBytes)),
            "writes_refused": .bool(disk.level != .enough),
        ]
    }

    private func keyFigures() throws -> AdminValue {
        let ring = files.nodeRing.ring
        let current = ring.current(.data)
        return [
            "data_epoch": .integer(Int64(current.epoch)),
            "created_at": .integer(Int64(clamping: current.createdMilliseconds)),
            "data_epochs": .integer(Int64(ring.epochs(of: .data).count)),
            "next_rotation_at": .integer(Int64(clamping: rotation.due.milliseconds)),
            "wrap_epoch": .integer(Int64(node.keys.ring.wrapper.epoch.number)),
            "erasure_pending_nodes": try rings.erasure().nodes,
        ]
    }

    private var partitions: AdminValue {
        .array(
            node.partitions().map { one in
                [
                    "partition": .string(one.partition.description),
                    "leader": .bool(one.isLeader), "term": .integer(Int64(one.term.raw)),
                    "last_index": .integer(Int64(one.last.raw)),
                    "commit_index": .integer(Int64(one.committed.raw)),
                    "applied_index": .integer(Int64(one.applied.raw)),
                ]
            }
        )
    }
}
