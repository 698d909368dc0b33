import AdminProtocol
import Configuration
import Primitives

extension DoctorCheck {
    /// The checks of the node's process and its configuration.
    static let node: [DoctorCheck] = [
        DoctorCheck(
            "node-ready",
            .critical,
            "The node is running and ready",
            fix: """
                Run `warbler status` for the next step. If the node is not running, read its log \
                with `journalctl -u warbler`, and start it with `warbler setup`.
                """
        ) { try $0.nodeProblems.get().asEvidence },
        DoctorCheck(
            "config-valid",
            .critical,
            "The configuration is valid for the next start",
            fix: "Run `warbler config check FILE`, and correct the errors before the node restarts."
        ) { snapshot in
            guard case .failure(let invalid) = try snapshot.nextConfiguration.get() else {
                return nil
            }
            // The messages can quote a secret, so only their locations are shown.
            return invalid.errors.prefix(5).map(\.location)
                .listed(as: "The node cannot start because of errors at")
        },
        DoctorCheck(
            "config-applied",
            .warning,
            "The node uses its current configuration",
            fix: "Run `warbler cluster can-stop`, then restart the node. Or undo the change."
        ) { snapshot in
            _ = try snapshot.process.get()
            guard case .success(let next) = try snapshot.nextConfiguration.get() else {
                throw NotRun.skipped("The configuration is invalid.")
            }
            return next.keysRequiringRestart(since: try snapshot.configuration.get())
                .listed(as: "These settings have changed since the node started")
        },
        DoctorCheck(
            "alert-destination",
            .warning,
            "Alerts are sent to a webhook, a room or an email address",
            fix: """
                Run `warbler policy set alerts.room_members NAME`, or set `alerts.webhook_url` or \
                `alerts.email_addresses` on every node. Then run `warbler alert test`. If you \
                use Alertmanager instead, add `--ignore alert-destination`.
                """
        ) { snapshot in
            let alerts = try snapshot.configuration.get().alerts
            guard alerts.webhookURL == nil, alerts.roomMembers.isEmpty,
                alerts.emailAddresses.isEmpty
            else { return nil }
            return "No destination is set, so only the owners receive alerts."
        },
        DoctorCheck(
            "email-server",
            .warning,
            "The SMTP server accepts messages from this node",
            fix: "Correct the cause, and then run `warbler email test ADDRESS` on this node."
        ) { snapshot in
            guard try snapshot.configuration.get().email.isEnabled else {
                throw NotRun.notApplicable("`email.smtp_url` is not set.")
            }
            return try snapshot.smtpProblem.get()
        },
        DoctorCheck(
            "integration-delivery",
            .warning,
            "Integrations accept their events",
            fix: """
                Run `warbler integration list` and `warbler integration show NAME`. Repair the \
                receiver, then resend or discard the events that are set aside.
                """
        ) { snapshot in
            let count = try snapshot.failingIntegrations.get()
            guard count > 0 else { return nil }
            return "Integrations that are failing or have events set aside: \(count)."
        },
    ]
}
