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
package import Queries
import RocksKeyValue
import Platform

/// A collector of the figures that `warbler status` shows for a running node.
package struct NodeStatusReporter: Sendable {
    let configuration: Configuration
    let node: RocksNode
    let reading: ReadService
    let waitingSyncs: @Sendable () -> Int
    let files: NodeFiles
    let server: HTTPServer
    let maintenance: NodeMaintenance
    let disk: DiskReserve
    let rotation: KeyRotation
    let health: Health
    let keyRings: ClusterKeyRingService
    let blobReplicator: BlobReplicator
    let ldapSync: LDAPSync?
    private let started = WallTime.now

    package init(
        configuration: Configuration,
        node: RocksNode,
        reading: ReadService,
        waitingSyncs: @escaping @Sendable () -> Int,
        files: NodeFiles,
        server: HTTPServer,
        maintenance: NodeMaintenance,
        disk: DiskReserve,
        rotation: KeyRotation,
        health: Health,
        keyRings: ClusterKeyRingService,
        blobReplicator: BlobReplicator,
        ldapSync: LDAPSync?
    ) {
        self.configuration = configuration
        self.node = node
        self.reading = reading
        self.waitingSyncs = waitingSyncs
        self.files = files
        self.server = server
        self.maintenance = maintenance
        self.disk = disk
        self.rotation = rotation
        self.health = health
        self.keyRings = keyRings
        self.blobReplicator = blobReplicator
        self.ldapSync = ldapSync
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
                .init("media", blobReplicator.statistics),
                .init("keys", try keyFigures()),
                .init(
                    "security",
                    SecurityStatus(
                        configuration,
                        thumbnails: blobReplicator.library.thumbnails.status
                    )
                    .report
                ),
            ] + (ldapSync?.statusFields ?? []) + [.init("partitions", partitions)]
        )
    }

    private func bytes(of store: RocksKeyValueStore) throws -> AdminValue {
        let files = try RocksKeyValueStore.storedFiles(in: store.path)
        return .integer(Int64(files.reduce(0) { $0 + $1.bytes }))
    }

    /// Returns the log's statistics. All values except the size on disk count from the start of
    /// this process.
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
            "last_flush_at": maintenance.lastFlush.map { .integer(Int64($0.milliseconds)) }
                ?? .null,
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
            "wrap_epoch": .integer(Int64(node.keys.ring.currentWrapKey.epoch.number)),
            "erasure_pending_nodes": try keyRings.erasure().nodes,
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
