package import Accounts
import AdminProtocol
package import ClusterService
import Encryption
package import GatewayCore
package import HTTPService
import Homeserver
import KeyFiles
import Media
import Monitoring
import MultiRaft
package import NodeStorage
package import Observability
import Partitions
import Platform
import Primitives
package import Queries
import RocksKeyValue

/// A collector of the figures that `warbler status` shows for a running node.
package struct NodeStatusReporter: Sendable {
    let policies: PolicyCache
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
    let providerSync: ProviderSync?
    let metrics: Metrics
    let started = WallTime.now

    package init(
        policies: PolicyCache,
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
        providerSync: ProviderSync?,
        metrics: Metrics
    ) {
        self.policies = policies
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
        self.providerSync = providerSync
        self.metrics = metrics
    }

    func value() throws -> StatusResponse {
        let http = server.statistics
        let thumbnails = blobReplicator.library.thumbnails.status
        var status = health.report
        let failed = maintenance.partitions.compactMap { one in
            one.snapshot.problem.map {
                StatusResponse.Fault(
                    partition: one.partition.description,
                    code: $0.code.rawValue,
                    reason: $0.reason
                )
            }
        }
        if !failed.isEmpty { status.failedSnapshots = failed }
        let ipRules = try? node.view().reader(.control).ipRules()
        status.node = .init(
            version: BuildInfo.version,
            serverName: node.serverName,
            startedAt: Int64(started.milliseconds),
            uptimeSeconds: Int64(WallTime.now.milliseconds(since: started) / 1_000),
            connections: Int64(http.connectionsOpen),
            requestsInFlight: Int64(http.requestsInFlight),
            waitingSyncs: Int64(waitingSyncs()),
            toDeviceMessagesDropped: Int64(reading.messagesDropped),
            log: try logFigures(),
            state: try stateFigures(),
            disk: diskFigures,
            media: blobReplicator.statistics,
            keys: try keyFigures(),
            security: SecurityStatus(policies.current.configuration, thumbnails: thumbnails)
                .report(deniesAllAddresses: ipRules?.deniesAll == true),
            ldap: providerSync?.statusText,
            partitions: partitions
        )
        return status
    }

    private func bytes(of store: RocksKeyValueStore) throws -> Int64 {
        let files = try RocksKeyValueStore.storedFiles(in: store.path)
        return Int64(files.reduce(0) { $0 + $1.bytes })
    }

    /// Returns the log's statistics. All values except the size on disk count from the start of
    /// this process.
    private func logFigures() throws -> StatusResponse.Log {
        let counters = node.storageStatistics
        return .init(
            diskBytes: try bytes(of: files.log),
            entriesWritten: Int64(counters.entries),
            fsyncs: Int64(counters.syncs),
            writtenBytes: Int64(counters.bytes)
        )
    }

    private func stateFigures() throws -> StatusResponse.State {
        let unflushed = node.unflushed
        return .init(
            diskBytes: try bytes(of: files.state),
            unflushedEntries: Int64(unflushed.entries),
            unflushedBytes: Int64(unflushed.bytes),
            lastFlushAt: maintenance.lastFlush.map { Int64($0.milliseconds) }
        )
    }

    private var diskFigures: StatusResponse.Disk {
        .init(
            freeBytes: Int64(clamping: disk.freeBytes),
            reserveLowBytes: Int64(clamping: disk.lowBytes),
            reserveCriticalBytes: Int64(clamping: disk.criticalBytes),
            writesRefused: disk.level != .enough
        )
    }

    private func keyFigures() throws -> StatusResponse.Keys {
        let ring = files.nodeRing.ring
        let current = ring.current(.data)
        return .init(
            dataEpoch: Int64(current.epoch),
            createdAt: Int64(clamping: current.createdMilliseconds),
            dataEpochs: Int64(ring.epochs(of: .data).count),
            nextRotationAt: Int64(clamping: rotation.due.milliseconds),
            wrapEpoch: Int64(node.keys.ring.currentWrapKey.epoch.number),
            erasurePendingNodes: try keyRings.erasure().nodes
        )
    }

    private var partitions: [StatusResponse.Partition] {
        node.partitions().map { one in
            .init(
                partition: one.partition.description,
                leader: one.isLeader,
                term: Int64(one.term.raw),
                lastIndex: Int64(one.last.raw),
                commitIndex: Int64(one.committed.raw),
                appliedIndex: Int64(one.applied.raw),
                snapshotIndex: Int64(one.snapshot.snapshotIndex.raw),
                compactedIndex: Int64(one.snapshot.compactedIndex.raw)
            )
        }
    }
}
