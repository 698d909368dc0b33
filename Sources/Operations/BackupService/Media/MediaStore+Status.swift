package import AdminProtocol
import ClusterService
import Homeserver
package import Media
import MultiRaft
package import Observability
import Platform
import Primitives

/// The status and the metrics. They need no quorum and never wait for the store.
extension MediaStore {
    /// The number of files that a node counts in about a tenth of a second.
    private static let quickCountFiles = 50_000

    /// This node's last report, or nil if the cluster has no store.
    package var ownReport: MediaStoreReport? { reports[node.number] }

    /// The number of missing or corrupt objects that the offloader knows.
    package var damagedCount: UInt64 { reports.values.map(\.damagedCount).max() ?? 0 }

    /// Updates the totals. The interval grows with the number of files.
    func countFiles(_ run: JobRun) throws {
        let counted = downloads == nil ? nil : try progress()
        totals.withLock { $0 = counted }
        guard let (stored, pending) = counted else { return }
        run.runAgain(
            after: .seconds(10 + 10 * (stored.files + pending.files) / Self.quickCountFiles)
        )
    }

    /// Returns the status. With many files, the totals are those of the last periodic count.
    package func status() throws -> MediaStoreStatus {
        var status = MediaStoreStatus()
        guard let row = try node.mediaStoreState()?.row else { return status }
        status.state =
            switch row.phase {
            case .active: .active
            case .removing: .removing
            case .deleting: .deleting
            }
        (status.target, status.cacheLimitBytes) = (row.target, Int64(clamping: row.cacheBytes))
        let last = totals.withLock { $0 }
        let isQuick = last.map { $0.offloaded.files + $0.pending.files < Self.quickCountFiles }
        if let (stored, pending) = isQuick == false ? last : try? progress() {
            (status.storedFiles, status.storedBytes) = (Int64(stored.files), Int64(stored.bytes))
            status.pendingFiles = Int64(pending.files)
            status.pendingBytes = Int64(pending.bytes)
        }
        let reports = reports
        let known = try node.view().reader(.control).nodes()
        status.nodes = ([node.number] + replicator.others().map(\.node)).sorted().map { id in
            var entry = MediaStoreStatus.Node(
                name: known.first { $0.id == id }?.row.description.name ?? "node-\(id)"
            )
            guard let report = reports[id], report.revision == row.revision else { return entry }
            entry.reachable = report.outage.isEmpty
            entry.cachedBytes = Int64(clamping: report.cachedBytes)
            entry.filesToMoveBack = report.filesToMoveBack.map { Int64(clamping: $0) }
            entry.error = report.problem
            return entry
        }
        status.waitsForBackup = reports.values.contains(where: \.waitsForBackup)
        status.damagedFiles = Int64(clamping: damagedCount)
        status.healthy = status.damagedFiles == 0 && status.nodes.allSatisfy { $0.error == nil }
        status.nextStep = Self.nextStep(for: status)
        return status
    }

    private static func nextStep(for status: MediaStoreStatus) -> String? {
        if status.damagedFiles > 0, !status.nodes.contains(where: { $0.reachable == false }) {
            "Objects are missing or corrupt. Run `warbler media store repair`."
        } else if !status.healthy {
            "Correct the errors that the nodes report. See `warbler guide Disk#use-a-media-store`."
        } else if status.state != .active {
            "Keep all nodes running until the removal is complete."
        } else if status.waitsForBackup {
            "Files stay on the nodes until every backup target has them. See `warbler backup status`."
        } else {
            nil
        }
    }

    /// Registers the metrics, which have no samples while the cluster has no store.
    package func register(with metrics: Metrics) {
        @Sendable func reported(_ value: (MediaStoreReport) -> UInt64) -> [Metrics.Sample] {
            ownReport.map { [.init(Double(value($0)))] } ?? []
        }
        @Sendable func counted(_ value: (Totals) -> Int) -> [Metrics.Sample] {
            guard let (stored, pending) = totals.withLock({ $0 }) else { return [] }
            return [
                .init(Double(value(stored)), "stored"), .init(Double(value(pending)), "pending"),
            ]
        }
        metrics.family(.mediaStoreHealthy) { reported { $0.problem == nil ? 1 : 0 } }
        metrics.family(.mediaStoreDamaged) { reported { _ in self.damagedCount } }
        metrics.family(.mediaStoreRepairs) { reported(\.repairedCount) }
        metrics.family(.mediaCacheBytes) { reported(\.cachedBytes) }
        metrics.family(.mediaStoreFiles) { counted(\.files) }
        metrics.family(.mediaStoreBytes) { counted(\.bytes) }
    }
}

extension MediaStoreReport {
    /// The reason why the node cannot reach the store or move files, or nil.
    package var problem: String? { [outage, failure].first { !$0.isEmpty } }
}
