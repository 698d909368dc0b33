package import Homeserver

/// The urgency of an alert. A critical alert needs a response at once.
package enum AlertSeverity: String, Sendable {
    case warning, critical
}

/// The properties of one kind of alert. None has a default, so a new kind must state all of them.
package struct AlertDefinition: Sendable {
    /// The check that observes a condition.
    package enum Source: String, Sendable {
        /// The notifying node's view of the members and the quorum.
        case cluster
        /// Each node checks itself, and sends the result as `LocalAlerts`.
        case node
        case upgrade, backups, integrations, detections, removals
    }

    /// The type of object that an alert is about.
    package enum Target: String, Sendable {
        case cluster, node, integration, detection
        case backupTarget = "backup target"
    }

    /// The heading of a notification, in English.
    package let title: String
    /// The severity of the built-in alert, unless its observation specifies another one.
    package let severity: AlertSeverity
    package let source: Source
    package let target: Target
    /// The time for which the condition must last. Tests shorten the minute.
    package let holdMinutes: UInt64
    /// The description of the condition for the runbook.
    package let condition: String
    /// The action that an administrator should take, in English.
    package let remedy: String
    /// The rules with which Prometheus detects the same problem.
    package let rules: [PrometheusRule]
}

/// An alerting rule of `Deploy/Monitoring/warbler-alerts.yml`.
package struct PrometheusRule: Sendable {
    /// A rule group, which is also a section of the runbook.
    package enum Group: String, Sendable {
        case cluster, storage, backups, clients, security
    }

    package let name: String
    package let severity: AlertSeverity
    package let group: Group
    /// The time for which the expression must match.
    package let minutes: Int
    /// What the alert means and how to respond.
    package let runbook: String
    /// The condition in PromQL.
    package let expression: String
    /// The template of the annotation `summary`.
    package let summary: String

    init(
        _ name: String,
        _ severity: AlertSeverity,
        in group: Group,
        minutes: Int,
        runbook: String,
        expression: String,
        summary: String
    ) {
        (self.name, self.severity, self.group) = (name, severity, group)
        (self.minutes, self.expression, self.summary) = (minutes, expression, summary)
        self.runbook = runbook
    }
}

extension AlertDefinition.Source {
    private static let kindsBySource = Dictionary(grouping: AlertKind.allCases) {
        $0.definition.source
    }

    /// The kinds that the check observes.
    package var kinds: Set<AlertKind> { Set(Self.kindsBySource[self] ?? []) }
}
