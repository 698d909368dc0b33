// swift-format-ignore-file

/// One built-in alert. Times are milliseconds since the Unix epoch, and texts are in English.
package struct AlertResponse: Codable, Sendable {
    /// The ID of this occurrence of the alert, which notifications also contain.
    package let id: String
    /// The raw value of an `AlertKind`.
    package let kind: String
    /// The node, backup target or detection, or nil for the cluster as a whole.
    package let target: String?
    /// Either `warning` or `critical`.
    package let severity: String
    package let startedAt: Int64
    package var resolvedAt: Int64?
    /// The end of the silence that covers the alert, or nil if the alert is not silenced.
    package var silencedUntil: Int64?
    package let evidence: String
    package let remedy: String

    package init(
        id: String, kind: String, target: String?, severity: String, startedAt: Int64,
        evidence: String, remedy: String
    ) {
        (self.id, self.kind, self.target, self.severity) = (id, kind, target, severity)
        (self.startedAt, self.evidence, self.remedy) = (startedAt, evidence, remedy)
    }
}

/// A silence, which is also the result of `alert.silence` and `alert.unsilence`.
package struct AlertSilenceResponse: Codable, Sendable {
    package let kind: String
    /// The target, or nil if the silence covers all alerts of the kind.
    package let target: String?
    /// The end of the silence, or nil if the silence has ended.
    package let silencedUntil: Int64?

    package init(kind: String, target: String?, silencedUntil: Int64?) {
        (self.kind, self.target, self.silencedUntil) = (kind, target, silencedUntil)
    }
}

/// The result of `alert.list`.
package struct AlertListResponse: Codable, Sendable {
    /// The state of one notification channel.
    package struct Channel: Codable, Sendable {
        /// One of `webhook`, `room` and `email`.
        package let name: String
        package let configured: Bool
        /// The number of alerts with a notification that has not been delivered yet.
        package let pending: Int64
        /// The error of the last attempt, while notifications are pending.
        package let error: String?

        package init(name: String, configured: Bool, pending: Int64, error: String?) {
            (self.name, self.configured) = (name, configured)
            (self.pending, self.error) = (pending, error)
        }
    }

    /// The firing alerts, including silenced ones. Critical alerts come first.
    package let alerts: [AlertResponse]
    /// The most recently resolved alerts, newest first.
    package let resolved: [AlertResponse]
    package let silences: [AlertSilenceResponse]
    package let channels: [Channel]
    /// The node that sends the notifications, or nil while the nodes choose one.
    package let notifyingNode: String?
    /// The state of `alerts.heartbeat_url` as text, without the URL. Only the notifying node knows
    /// the result of the last request.
    package let heartbeat: String

    package init(
        alerts: [AlertResponse], resolved: [AlertResponse], silences: [AlertSilenceResponse],
        channels: [Channel], notifyingNode: String?, heartbeat: String
    ) {
        (self.alerts, self.resolved, self.silences) = (alerts, resolved, silences)
        (self.channels, self.notifyingNode, self.heartbeat) = (channels, notifyingNode, heartbeat)
    }
}

/// The arguments of `alert.silence`.
package struct AlertSilenceRequest: Codable, Sendable {
    /// The raw value of an `AlertKind`.
    package let kind: String
    /// The target, or nil for all alerts of the kind.
    package let target: String?
    /// A number with one of the units `s`, `m`, `h` and `d`, such as `2h`. At most 30 days.
    package let duration: String

    package init(kind: String, target: String? = nil, duration: String) {
        (self.kind, self.target, self.duration) = (kind, target, duration)
    }
}

/// The arguments of `alert.unsilence`, which must equal those of the silence.
package struct AlertUnsilenceRequest: Codable, Sendable {
    package let kind: String
    package let target: String?

    package init(kind: String, target: String? = nil) { (self.kind, self.target) = (kind, target) }
}
