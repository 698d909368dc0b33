import Accounts
import AdminProtocol
import Alerting
import BackupFormat
import Dispatch
import GatewayCore
import Homeserver
package import Monitoring
import MultiRaft
import Platform
import Primitives

/// The commands for silences, and the slow checks of the built-in alerts.
extension AdminCommands {
    /// The time after which a first backup that is still in progress counts as stale.
    private static var firstBackupMillisecondsMax: UInt64 { millisecondsPerDay }

    /// Gives the alerts access to the parts of the node that have now started.
    package func attach(to alerts: AlertService) {
        alerts.attach(gateway) { text, id, members in
            try gateway.waiting {
                try await ServerNotices(gateway).sendAlert(text, as: id, to: members)
            }
        } check: { check in
            switch check {
            case .backups: try checkBackups()
            case .integrations: try checkIntegrations()
            }
        }
    }

    /// The evidence omits the cause, because a cause can name rooms and hosts.
    private func checkIntegrations() throws -> AlertObservation {
        var found = AlertObservation(from: .integrations)
        for integration in try waiting({ [gateway] in
            try await IntegrationHealth(gateway).describeIntegrations()
        }) {
            let name = integration.name
            if integration.health == .unknown {
                found.skip(.integrationFailing, name)
            } else if integration.health == .failing {
                found.add(.integrationFailing, name, "The integration \(name) is failing.")
            } else if let count = integration.setAside {
                let evidence = "Events that \(name) has not accepted were set aside: \(count)."
                found.add(.integrationFailing, name, evidence)
            }
        }
        return found
    }

    func silence(_ request: AlertSilenceRequest, as role: Role) throws -> AlertSilenceResponse {
        guard let milliseconds = try? Lifetime.parse(request.duration) else {
            throw AdminFailure.badArgument(
                "The duration must be a positive number with one of the units s (seconds), "
                    + "m (minutes), h (hours) and d (days), such as `2h`."
            )
        }
        let key = try alertKey(request.kind, request.target, role)
        let end = gateway.time.adding(milliseconds: milliseconds)
        try changeSilence(SilenceAlert(key, milliseconds: milliseconds))
        return AlertSilenceResponse(key, until: end)
    }

    func unsilence(_ request: AlertUnsilenceRequest, as role: Role) throws -> AlertSilenceResponse {
        let key = try alertKey(request.kind, request.target, role)
        try changeSilence(SilenceAlert(key, milliseconds: 0))
        return AlertSilenceResponse(key, until: nil)
    }

    private func changeSilence(_ change: SilenceAlert) throws {
        _ = try submit(.silenceAlert(change), to: .control)
        // `alert.list` reads the local replica, which must contain the change.
        try waiting { [node] in try await node.readBarrier([.control]) }
    }

    private func alertKey(
        _ name: String,
        _ target: String?,
        _ role: Role
    ) throws -> AlertKey {
        guard let kind = AlertKind(rawValue: name) else {
            let names = AlertKind.allCases.map(\.rawValue).joined(separator: ", ")
            throw AdminFailure.badArgument("The kind of the alert must be one of \(names).")
        }
        guard kind != .detection || role.has(.manageSecurity) else {
            throw AdminFailure.denied(
                "A silence for detections requires the permission security.manage."
            )
        }
        return AlertKey(kind, ByteString(target ?? ""))
    }

    /// Applies the rules of `warbler backup status`, and reports failed drills separately.
    private func checkBackups() throws -> AlertObservation {
        var found = AlertObservation(from: .backups)
        if let next = try scheduledBackupWindow() {
            let time = readableUTC(WallTime(milliseconds: UInt64(next.effectiveAt)))
            let evidence = "From \(time), backups older than \(next.days) days are deleted."
            found.add(.backupWindowShortened, "", evidence)
        }
        let plans = try backupPlans()
        if plans.isEmpty {
            let isRestored = try !node.view().reader(.control).restorations().isEmpty
            let evidence = isRestored ? Self.resumeAdvice : "No backup target is configured."
            found.add(.backupMissing, isCritical: isRestored, evidence)
        }
        let deadline = DispatchTime.now() + .seconds(Self.checkTimeoutSeconds)
        let checks = plans.map { startCheck(of: $0.target, $0.plan, deadline: deadline) }
        for ((target, plan), check) in zip(plans, checks) {
            let drill = try drills(of: target, plan).errorMessage
            if !drill.isEmpty {
                found.add(.drillFailed, target, "The backup is unverified. \(drill)")
            }
            let state = check()
            if state.isUnknown { found.skip(.backupDamaged, target) }
            if let lost = state.newest?.check.lostCount, lost > 0 {
                let evidence = "Some earlier times cannot be restored. Lost objects: \(lost)."
                found.add(.backupDamaged, target, evidence)
            }
            let status = row(target, plan, state, DrillStatus())
            let isFirst =
                status.restorableUntil == nil && status.error == nil
                && WallTime.now
                    < plan.startedAt.adding(milliseconds: Self.firstBackupMillisecondsMax)
            guard !status.healthy, !isFirst else { continue }
            found.add(.backupStale, target, "The backup is not current: \(status.staleReason)")
        }
        return found
    }
}

extension BackupStatusResponse.Target {
    /// The evidence for an unhealthy target. The error is last, because it may be truncated.
    fileprivate var staleReason: String {
        func time(_ value: Int64) -> String { readableUTC(WallTime(milliseconds: UInt64(value))) }
        var parts: [String] = []
        if let unreachableSince { parts.append("unreachable since \(time(unreachableSince))") }
        if let restorableUntil { parts.append("last confirmed up to \(time(restorableUntil))") }
        if let lagSeconds, let fileLagSeconds {
            parts.append("messages are \(lagSeconds) s behind, and files \(fileLagSeconds) s")
        } else {
            parts.append("the lag is unknown")
        }
        if let error { parts.append(error) }
        return parts.joined(separator: "; ")
    }
}
