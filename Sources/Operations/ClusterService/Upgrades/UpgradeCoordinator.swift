package import AdminProtocol
import AuditLog
import ClusterReports
package import Commands
package import Configuration
import Dispatch
import Homeserver
package import Logging
import MatrixModel
import MultiRaft
import NodeStorage
import Observability
import Partitions
package import Platform
import Primitives
import Synchronization

/// A service that finalizes upgrades, at an operator's request or after the waiting time.
/// `UpgradeStatus` contains the rules, and the node reports carry both phases.
package final class UpgradeCoordinator: Sendable {
    /// The longest wait for the reports of all nodes, which are sent every two seconds.
    private static let reportWaitSeconds = 10
    /// The interval between backup checks, and between automatic attempts.
    private static let checkSecondsMax: UInt32 = 60

    private struct Services: Sendable {
        let view: ClusterView
        let commands: CommandClient
        let hasRecentBackup: @Sendable () -> Bool
    }

    private struct State: Sendable {
        var services: Services?
        /// The result of the last backup check.
        var hasBackup = true
    }

    private let periodSeconds: UInt32
    private let logger: Logger
    private let state = Mutex(State())
    /// The lock that allows one finalization at a time on this node.
    private let turn = DispatchSemaphore(value: 1)

    package init(_ configuration: Configuration, _ logger: Logger) {
        periodSeconds = UInt32(configuration.testing.autoFinalizeSeconds)
        self.logger = logger
    }

    /// Enables finalization, and returns the job that finalizes an upgrade when it is due.
    ///
    /// - Parameter hasRecentBackup: A check of the backup targets, which may block for seconds.
    package func start(
        _ view: ClusterView,
        _ commands: CommandClient,
        hasRecentBackup: @escaping @Sendable () -> Bool
    ) -> [Job] {
        let services = Services(view: view, commands: commands, hasRecentBackup: hasRecentBackup)
        state.withLock { $0.services = services }
        return [
            Job("upgrade-finalization", every: .seconds(1)) { [self] in try check(services, $0) }
        ]
    }

    /// Rejects further requests to finalize.
    package func stop() {
        state.withLock { $0.services = nil }
    }

    // MARK: Status

    /// Returns the `upgrade` section of `warbler cluster status`.
    ///
    /// - Parameter isQuick: Whether to use the result of the last backup check.
    func describe(_ status: UpgradeStatus, isQuick: Bool) -> UpgradeResponse {
        var response = UpgradeResponse(
            state: status.state,
            featureLevel: Int64(status.level.raw),
            availableLevel: Int64(status.availableLevel.raw),
            snapshotsPaused: status.snapshotsPaused
        )
        if status.snapshotsPaused {
            response.warning =
                "Raft snapshots and log truncation are paused until finalization, so disk usage "
                + "grows."
        }
        guard status.targetLevel > status.level else { return response }
        response.rollbackPossible = status.canRollBack
        let hasBackup =
            isQuick || !status.isUnderObservation ? state.withLock(\.hasBackup) : checkBackup()
        if let obstacle = status.automaticObstacle(hasBackup: hasBackup) {
            response.autoFinalizeBlockedBy = obstacle.message
        } else {
            response.autoFinalizeInSeconds = Int64(status.secondsLeft(of: periodSeconds))
        }
        return response
    }

    private func checkBackup() -> Bool {
        let hasBackup = state.withLock { $0.services }?.hasRecentBackup() ?? false
        state.withLock { $0.hasBackup = hasBackup }
        return hasBackup
    }

    // MARK: Finalization

    /// Checks the backups during the waiting time. The leader of the control partition finalizes
    /// the upgrade when that time has passed.
    private func check(_ services: Services, _ run: JobRun) throws {
        let view = services.view
        try completeMigration(services)
        guard BuildInfo.release.levels.upperBound > view.node.featureLevel else { return }
        let status = try view.upgradeStatus()
        guard status.isUnderObservation else { return }
        run.runAgain(after: .seconds(max(1, min(periodSeconds, Self.checkSecondsMax))))
        guard status.isDue(after: periodSeconds, hasBackup: checkBackup()), !run.isCancelled,
            leadsControl(view)
        else { return }
        _ = try finalize(services, trigger: "automatic") {
            $0.isDue(after: periodSeconds, hasBackup: true) ? nil : "A node is not healthy."
        }
    }

    /// Lets the leader of the control partition record the level of migrated data directories.
    private func completeMigration(_ services: Services) throws {
        let node = services.view.node
        func pending() throws -> LevelMigration? {
            try LevelMigration(node.view().reader(.control))
        }
        guard (try? pending()) != nil, leadsControl(services.view) else { return }
        try services.commands.waiting { try await node.readBarrier([.control]) }
        guard let migration = try pending() else { return }
        try commit(migration.command, from: migration.storedLevel, "migration", services)
    }

    private func leadsControl(_ view: ClusterView) -> Bool {
        guard let cluster = view.node.cluster() else { return false }
        return cluster.groups.contains { $0.partition == .control && $0.leader == cluster.own }
    }

    /// Raises the cluster's feature level at an operator's request.
    ///
    /// - Throws: `E-CLUSTER-UPGRADE` if a precondition does not hold, or the error of the command.
    package func finalize(requiresBackup: Bool) throws -> FinalizeResponse {
        guard let services = state.withLock({ $0.services }) else {
            throw Self.refusal("This node is starting or stopping. Try again.")
        }
        return try finalize(services, trigger: "command") {
            $0.obstacle(hasBackup: !requiresBackup || checkBackup())?.message
        }
    }

    /// Runs both phases.
    ///
    /// - Parameter objection: Returns a reason not to begin, given the current reports.
    private func finalize(
        _ services: Services,
        trigger: String,
        objection: (UpgradeStatus) -> String?
    ) throws -> FinalizeResponse {
        turn.wait()
        defer { turn.signal() }
        let (view, commands) = (services.view, services.commands)
        let (node, reports) = (view.node, view.reports)
        try commands.waiting { try await node.readBarrier([.control]) }
        // An earlier report may come from a node that has been rolled back since.
        let earlier = reports.latest
        func isStale(_ member: UpgradeStatus.Member) -> Bool {
            member.isUp && reports.latest[member.id]?.sentAt == earlier[member.id]?.sentAt
        }
        var status = try view.upgradeStatus()
        if status.targetLevel > status.level {
            status = try awaitReports(view) { !$0.members.contains(where: isStale) }
        }
        let (before, level) = (status.level, status.targetLevel)
        guard level > before else {
            let message = "There is nothing to finalize. No node supports a higher feature level."
            return .init(finalized: false, featureLevel: Int64(before.raw), message: message)
        }
        if let silent = status.members.first(where: isStale) {
            throw Self.refusal(UpgradeStatus.Obstacle.unreported(node: silent.name).message)
        }
        if let reason = objection(status) { throw Self.refusal(reason) }

        reports.request(level)
        defer { reports.request(nil) }
        status = try awaitReports(view) { $0.unconfirmed(level).isEmpty }
        if let missing = status.unconfirmed(level).first {
            throw Self.refusal(
                "Node \(missing.name) did not record feature level \(level). Check that it is "
                    + "running the new release and can write to its disk, then run `warbler "
                    + "cluster finalize` again. The other nodes can no longer be rolled back."
            )
        }

        let command = SetFeatureLevel(level: level, confirmedBy: status.members.map(\.id))
        do { try commit(command, from: before, trigger, services) } catch {
            throw Self.refusal(
                "The nodes have recorded feature level \(level) and can no longer be rolled back. "
                    + "Run `warbler cluster finalize` again, because the last step failed: "
                    + ((error as? MatrixError)?.message ?? "\(error)")
            )
        }
        logger.log(.notice, "upgrade finalized", [.status: LogValue("feature level \(level)")])
        let message = "The upgrade is finalized. The previous release can no longer run."
        return .init(finalized: true, featureLevel: Int64(level.raw), message: message)
    }

    /// Commits a new level with its audit entry, and waits until this node has applied it.
    private func commit(
        _ command: SetFeatureLevel,
        from before: FeatureLevel,
        _ trigger: String,
        _ services: Services
    ) throws {
        let (commands, node) = (services.commands, services.view.node)
        let details =
            AuditDetail.change(from: "\(before)", to: "\(command.level)")
            + [AuditDetail("version", BuildInfo.version), AuditDetail("trigger", trigger)]
        try AuditScope.recording(AuditEvent("cluster.feature-level", details: details)) {
            try commands.waiting {
                _ = try await commands.perform(.setFeatureLevel(command), in: .control)
                try await node.readBarrier([.control])
            }
        }
    }

    /// Returns the status as soon as it meets `condition`, or at the time limit.
    private func awaitReports(
        _ view: ClusterView,
        until condition: (UpgradeStatus) -> Bool
    ) throws -> UpgradeStatus {
        let deadline = DispatchTime.now() + .seconds(Self.reportWaitSeconds)
        let arrival = DispatchSemaphore(value: 0)
        view.reports.onReport.withLock { $0 = { arrival.signal() } }
        defer { view.reports.onReport.withLock { $0 = nil } }
        while state.withLock({ $0.services != nil }) {
            let status = try view.upgradeStatus()
            if condition(status) || arrival.wait(timeout: deadline) == .timedOut { return status }
        }
        throw Self.refusal("This node is stopping. Run the command on another node.")
    }

    private static func refusal(_ reason: String) -> AdminFailure {
        AdminFailure(.clusterUpgrade, "Cannot finalize the upgrade. \(reason)")
    }
}
