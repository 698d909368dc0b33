import Configuration
import Homeserver
import Logging
import MultiRaft
import NodeStorage
import Observability
import Platform
import Primitives

/// The source of a node's `UpgradeReport`. It keeps the feature level in the identity file up to
/// date, and measures for how long the node has been healthy on the new release.
struct UpgradeReporter: Sendable {
    private let directory: String
    private let logger: Logger
    private var report: UpgradeReport
    private var healthyTime = HealthyTime()

    init(_ configuration: Configuration, _ logger: Logger) throws {
        directory = configuration.data.directory
        self.logger = logger
        let identity = try DataDirectoryIdentity.read(in: directory)
        report = UpgradeReport(levels: BuildInfo.release.levels, recordedLevel: identity.level)
        report.allowsAutoFinalization = configuration.cluster.autoFinalize
    }

    /// Returns the current report, after it has durably recorded a higher level if one is due.
    ///
    /// - Parameter requested: The level that a finalizing node has asked all nodes to record.
    mutating func update(
        _ view: ClusterView,
        requested: FeatureLevel?,
        isHealthy: Bool,
        metrics: Metrics
    ) -> UpgradeReport {
        let level = view.node.featureLevel
        record(max(level, requested ?? level))
        if report.levels.upperBound > level {
            report.healthySeconds = healthyTime.update(
                isHealthy: isHealthy && (try? view.upgradeStatus())?.isUnderObservation == true,
                responses: RequestMeter.matrixResponses(in: metrics),
                at: .now
            )
        } else {
            report.healthySeconds = 0
        }
        report.snapshotsPaused = view.node.snapshotsPaused
        report.hasFaults = !view.node.faults.isEmpty
        return report
    }

    private mutating func record(_ level: FeatureLevel) {
        // The comparison with `recordedLevel` only saves a file read.
        guard level > report.recordedLevel, report.levels.contains(level) else { return }
        do {
            try DataDirectoryIdentity.raiseLevel(to: level, in: directory)
            report.recordedLevel = max(report.recordedLevel, level)
        } catch {
            logger.log(.error, "cannot record the feature level", [.reason: LogValue("\(error)")])
        }
    }
}
