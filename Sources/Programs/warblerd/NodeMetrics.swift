import AdminProtocol
import AuditService
import ClusterService
import Credentials
import Encryption
import GatewayCore
import Homeserver
import KeyFiles
import MultiRaft
import NodeStorage
import Observability
import Platform
import Primitives
import Queries
import RocksKeyValue

/// Registers the metrics of a node's storage, users and audit log. Apart from the latencies, they
/// are computed on each scrape.
extension Metrics {
    /// The period in which a user must have sent a request to count as active, in milliseconds.
    private static let activeUserMilliseconds: UInt64 = 300_000

    /// Makes a node that starts with `settings` record its log sync and commit latencies.
    func observeLatencies(in settings: inout NodeSettings) {
        let (syncs, commits) = (histogram(.logSyncDuration), histogram(.commitDuration))
        settings.observeLogSync = { syncs.observe(Double($0) / 1e9) }
        settings.observeCommit = { commits.observe(Double($0) / 1e9) }
    }

    /// Registers the metrics of the Raft log, the disk, the data key and the media files.
    func registerStorage(
        _ node: RocksNode,
        _ files: NodeFiles,
        _ disk: DiskReserve,
        _ replicator: BlobReplicator
    ) {
        counter(.logSyncs) { Double(node.storageStatistics.syncs) }
        counter(.logEntries) { Double(node.storageStatistics.entries) }
        counter(.logAppendedBytes) { Double(node.storageStatistics.bytes) }
        for (store, counters) in ["log": files.log.counters, "state": files.state.counters] {
            for origin in WorkOrigin.allCases {
                let reads = counters.reads(origin)
                counter(.storeReads, origin.rawValue, store, "get") { Double(reads.gets) }
                counter(.storeReads, origin.rawValue, store, "scan") { Double(reads.scans) }
                counter(.storeScannedRows, origin.rawValue, store) { Double(reads.scannedRows) }
            }
            counter(.storeWrittenBytes, store) { Double(counters.writtenBytes) }
        }
        counter(.schedulerBusySeconds) { Double(node.schedulerLoad.busyNanoseconds) / 1e9 }
        gauge(.diskFreeBytes) { Double(disk.freeBytes) }
        gauge(.diskSizeBytes) { Double(disk.totalBytes) }
        gauge(.diskState) { Double(disk.level.rawValue) }
        gauge(.keyEpoch) { Double(files.nodeRing.ring.current(.data).epoch) }
        gauge(.mediaMissingFiles) { Double(replicator.statistics.missing) }
        gauge(.mediaLostFiles) { Double(replicator.lost) }
    }

    /// Registers the metrics of user activity, rejected requests and audit log forwarding.
    func registerActivity(_ gateway: Gateway, _ audit: AuditService) {
        counter(.messagesDropped) { Double(gateway.reading.messagesDropped) }
        let syncs = gateway.reading.counters
        for cause in SyncCounters.Cause.allCases {
            counter(.syncResponses, cause.rawValue) { Double(syncs.responses(cause)) }
        }
        for source in SyncCounters.Source.allCases {
            counter(.syncSections, source.rawValue) { Double(syncs.sections(source)) }
        }
        gauge(.activeUsers) {
            let start = gateway.time.subtracting(milliseconds: Self.activeUserMilliseconds)
            return Double(gateway.lastSeen.users(since: start).count)
        }
        counter(.loginFailures) { Double(gateway.rejections.failedLogins) }
        family(.rateLimitRejections) {
            gateway.rejections.rateLimited.map { Sample(Double($0.count), $0.kind.name) }
        }
        family(.auditSyslogHealthy) {
            guard let syslog = try? audit.status().syslog else { return [] }
            return [Sample(syslog.error == nil ? 1 : 0)]
        }
        family(.auditSyslogBacklog) {
            guard let status = try? audit.status(), let syslog = status.syslog else { return [] }
            return [Sample(Double(max(0, status.entries - syslog.lastDeliveredEntry)))]
        }
    }
}
