import BackupFormat
import Homeserver
import MultiRaft
package import Observability
import Platform
import Primitives

/// The metrics for alerting on backups and restore drills.
package struct BackupMetrics {
    let source: SnapshotSource
    let shipper: BackupShipper

    package init(source: SnapshotSource, shipper: BackupShipper) {
        self.source = source
        self.shipper = shipper
    }

    package func register(with metrics: Metrics) {
        metrics.family(.backupTargets) { [source] in
            let plans = try? source.node.view().reader(.control).backupPlans()
            return plans.map { [Metrics.Sample(Double($0.count))] } ?? []
        }
        metrics.family(.backupLagSeconds) { [shipper] in
            shipper.progress.map { Metrics.Sample(Double($0.lagNanoseconds) / 1e9, $0.target) }
        }
        metrics.family(.backupFileLagSeconds) { [shipper] in
            shipper.pendingFiles.map { target, files in
                let age = max(WallTime.now, files.since).milliseconds(since: files.since)
                return Metrics.Sample(files.waiting == 0 ? 0 : Double(age) / 1_000, target)
            }
        }
        metrics.family(.backupRestorableTime) { [shipper] in
            shipper.progress.filter { $0.restorableUntil > .zero }.map {
                Metrics.Sample(Double($0.restorableUntil.milliseconds) / 1_000, $0.target)
            }
        }
        metrics.family(.backupHealthy) { [shipper] in
            shipper.shipped.map { Metrics.Sample($0.isGood ? 1 : 0, $0.target) }
        }
        metrics.family(.backupCheckTime) { [shipper] in
            shipper.checks.map {
                Metrics.Sample(Double($1.state.completedAt.milliseconds) / 1_000, $0)
            }
        }
        metrics.family(.backupDamageFound) { [shipper] in
            shipper.checks.map { Metrics.Sample(Double($1.state.foundCount), $0) }
        }
        metrics.family(.backupLostObjects) { [shipper] in
            shipper.checks.map { Metrics.Sample(Double($1.state.lostCount), $0) }
        }
        family(.backupDrillTime, of: metrics) { Double($0.beganAt.milliseconds) / 1_000 }
        family(.backupDrillSeconds, of: metrics) { Double($0.milliseconds) / 1_000 }
        family(.backupDrillSuccess, of: metrics) { $0.succeeded ? 1 : 0 }
    }

    private func family(
        _ name: MetricName,
        of metrics: Metrics,
        _ value: @escaping @Sendable (BackupDrill) -> Double
    ) {
        metrics.family(name) { [source] in
            let rows = source.node.view().reader(.control)
            let plans = (try? rows.backupPlans()) ?? []
            return plans.compactMap { target, _ in
                let drill = try? rows.backupDrill(.servers, of: target)
                return drill.map { Metrics.Sample(value($0), target) }
            }
        }
    }
}
