package import Primitives

/// The state of an upgrade according to the reports of the nodes, and the rules for finalizing it.
///
/// Finalization has two phases. First every node records `targetLevel` in its data directory, which
/// makes the previous release refuse that directory. Then `SetFeatureLevel` raises the level.
package struct UpgradeStatus: Sendable {
    /// A node that has not been removed.
    package struct Member: Sendable {
        package var id: NodeID
        package var name: String
        package var isUp: Bool
        /// The contents of the node's latest report, or nil if it has sent none.
        package var release: (version: String, report: UpgradeReport)?

        package init(
            id: NodeID,
            name: String,
            isUp: Bool,
            release: (version: String, report: UpgradeReport)?
        ) {
            (self.id, self.name, self.isUp, self.release) = (id, name, isUp, release)
        }
    }

    /// The stages of an upgrade. The raw values appear in `warbler cluster status`.
    package enum State: String, Sendable, CaseIterable {
        /// All nodes run one release at its highest level.
        case idle = "none"
        /// The nodes run different releases.
        case mixed
        /// All nodes run one release, and the cluster has not reached its highest level.
        case pending
    }

    /// A reason why the upgrade cannot be finalized now.
    package enum Obstacle: Hashable, Sendable {
        case down(node: String)
        case unreported(node: String)
        case oldRelease(node: String, version: String)
        case faulty(node: String)
        case noBackup
        // The remaining cases prevent only automatic finalization.
        case switchedOff(node: String)
        case mixedVersions
    }

    /// The cluster's feature level.
    package let level: FeatureLevel
    package let members: [Member]

    package init(level: FeatureLevel, members: [Member]) {
        self.level = level
        self.members = members
    }

    private var reports: [UpgradeReport] { members.compactMap { $0.release?.report } }

    package var state: State {
        let versions = members.compactMap { $0.release?.version }
        guard versions.allSatisfy({ $0 == versions.first }) else { return .mixed }
        return targetLevel > level ? .pending : .idle
    }

    /// The highest level that any node supports.
    package var targetLevel: FeatureLevel { reports.map(\.levels.upperBound).reduce(level, max) }

    /// The highest level that all nodes with a report support.
    package var availableLevel: FeatureLevel {
        max(level, reports.map(\.levels.upperBound).min() ?? level)
    }

    /// Whether all nodes can return to the previous release. The first phase ends this.
    package var canRollBack: Bool { reports.allSatisfy { $0.recordedLevel <= level } }

    package var snapshotsPaused: Bool {
        targetLevel > level && reports.contains(where: \.snapshotsPaused)
    }

    /// Returns the nodes that have not completed the first phase for `level`.
    package func unconfirmed(_ level: FeatureLevel) -> [Member] {
        members.filter { ($0.release?.report.recordedLevel).map { $0 < level } ?? true }
    }

    /// Returns what prevents an operator from raising the level to `targetLevel`, if anything does.
    ///
    /// - Parameter hasBackup: Whether a recent backup exists, or the operator does not require one.
    package func obstacle(hasBackup: Bool) -> Obstacle? {
        let target = targetLevel
        for member in members {
            guard member.isUp else { return .down(node: member.name) }
            guard let (version, report) = member.release else {
                return .unreported(node: member.name)
            }
            guard report.levels.contains(target) else {
                return .oldRelease(node: member.name, version: version)
            }
            // A rollback may repair the partition, so that option is kept while it exists.
            if report.hasFaults, canRollBack { return .faulty(node: member.name) }
        }
        return hasBackup ? nil : .noBackup
    }

    /// Returns what prevents automatic finalization, apart from the waiting time.
    package func automaticObstacle(hasBackup: Bool) -> Obstacle? {
        if let off = members.first(where: { $0.release?.report.allowsAutoFinalization == false }) {
            return .switchedOff(node: off.name)
        }
        return obstacle(hasBackup: true)
            ?? (state == .mixed ? .mixedVersions : hasBackup ? nil : .noBackup)
    }

    /// Whether all nodes are running the new release, so that the waiting time counts.
    package var isUnderObservation: Bool { state == .pending && obstacle(hasBackup: true) == nil }

    /// Returns the time until every node has been healthy for `periodSeconds`.
    package func secondsLeft(of periodSeconds: UInt32) -> UInt32 {
        periodSeconds - min(periodSeconds, reports.map(\.healthySeconds).min() ?? 0)
    }

    /// Returns whether the cluster should finalize the upgrade by itself now.
    package func isDue(after periodSeconds: UInt32, hasBackup: Bool) -> Bool {
        state == .pending && automaticObstacle(hasBackup: hasBackup) == nil
            && secondsLeft(of: periodSeconds) == 0
    }
}

extension UpgradeStatus.Obstacle {
    /// The problem and its remedy, for an operator.
    package var message: String {
        switch self {
        case .down(let node):
            "Node \(node) is down. Start it, or run `warbler cluster replace \(node) NEW` if it "
                + "is permanently lost."
        case .unreported(let node):
            "Node \(node) has not reported its release. Wait until it has finished starting."
        case .oldRelease(let node, let version):
            "Node \(node) still runs version \(version). Upgrade that node first."
        case .faulty(let node):
            "A partition is out of service on node \(node). Run `warbler status` there, then "
                + "repair the partition or roll the node back."
        case .noBackup:
            "No backup is up to date. Check `warbler backup status`, or run `warbler cluster "
                + "finalize --without-backup`."
        case .switchedOff(let node):
            "`cluster.auto_finalize` is false on node \(node). Run `warbler cluster finalize`."
        case .mixedVersions:
            "The nodes run different versions. Install the same version on all nodes."
        }
    }
}
