package import Homeserver
import MatrixModel
package import Primitives

/// A message that an alert has reached a stage. See `Specs/Reference/Formats/Alerts.md`.
package struct AlertNotification: Hashable, Sendable {
    package let record: AlertRecord
    package let stage: AlertStage

    /// An ID that is the same on every node and in every attempt.
    package var id: CommandID {
        let bytes = record.id.digest
        func number(_ part: ArraySlice<UInt8>) -> UInt64 { part.reduce(0) { $0 << 8 | UInt64($1) } }
        return CommandID(high: number(bytes[..<8]), low: UInt64(stage.rawValue))
    }

    private var title: String {
        record.key.kind.title + (record.key.target.isEmpty ? "" : " (\(record.key.target))")
    }

    /// Returns the message as plain text.
    ///
    /// - Parameter format: Formats a time as RFC 3339 specifies.
    package func text(server: String, format: (WallTime) -> String) -> String {
        let start = "Started: \(format(record.id.startedAt))"
        let lines =
            if let end = record.resolvedAt, stage == .resolved {
                ["RESOLVED on \(server): \(title)", start, "Ended: \(format(end))"]
            } else {
                [
                    "\(record.severity.uppercased()) on \(server): \(title)", record.evidence,
                    record.key.kind.remedy, start,
                ]
            }
        return lines.joined(separator: "\n")
    }

    /// Returns the JSON body for the webhook, which extends the format of Alertmanager's webhooks.
    ///
    /// - Parameter format: Formats a time as RFC 3339 specifies.
    package func webhookBody(server: String, format: (WallTime) -> String) -> [UInt8] {
        let end = stage == .resolved ? record.resolvedAt : nil
        let status = JSONValue.string(end == nil ? "firing" : "resolved")
        let labels: JSONValue = [
            "alertname": .string(record.key.kind.rawValue), "server": .string(server),
            "severity": .string(record.severity), "target": .string(record.key.target.raw),
        ]
        let annotations: JSONValue = [
            "summary": .string(title), "description": .string(record.evidence),
            "remedy": .string(record.key.kind.remedy),
        ]
        let alert: JSONValue = [
            "status": status, "labels": labels, "annotations": annotations,
            "startsAt": .string(format(record.id.startedAt)),
            "endsAt": .string(end.map(format) ?? "0001-01-01T00:00:00Z"),
            "generatorURL": "", "fingerprint": .string(record.id.description),
        ]
        let body: JSONValue = [
            "version": "4", "id": .string(id.description),
            "text": .string(text(server: server, format: format)), "status": status,
            "receiver": "warbler", "groupKey": .string(record.id.description),
            "truncatedAlerts": .integer(0), "groupLabels": labels, "commonLabels": labels,
            "commonAnnotations": annotations, "externalURL": "", "alerts": .array([alert]),
        ]
        return body.serialized()
    }
}

extension AlertKind {
    /// The heading of an alert, in English.
    package var title: String {
        switch self {
        case .nodeDown: "Node down"
        case .quorumLost: "Quorum lost"
        case .diskFilling: "Disk filling"
        case .backupMissing: "No backup"
        case .backupStale: "Backup stale"
        case .backupWindowShortened: "Backup window shortened"
        case .drillFailed: "Restore drill failed"
        case .certificateExpiring: "Certificate expiring"
        case .clockSkew: "Clock skew"
        case .auditDivergence: "Audit log divergence"
        case .upgradeUnfinished: "Upgrade unfinished"
        case .integrationFailing: "Integration failing"
        case .detection: "Suspicious activity"
        case .test: "Test alert"
        }
    }

    /// The action that an administrator should take, in English.
    package var remedy: String {
        switch self {
        case .nodeDown:
            "Start the node or repair its network. If it is permanently lost, run "
                + "`warbler cluster remove`."
        case .quorumLost:
            "Run `warbler cluster status` on a node. Start the nodes that are down, or repair "
                + "the network."
        case .diskFilling: "Free or add space on the file system of the data directory."
        case .backupMissing: "Run `warbler backup start TARGET` on a node."
        case .backupStale: "Run `warbler backup status`, and repair the target that it reports."
        case .backupWindowShortened: "If this is not intended, run `warbler backup keep --cancel`."
        case .drillFailed:
            "Run `warbler backup status`, correct the problem, and repeat the drill with "
                + "`warbler backup drill`. If the failed drill used the recovery file, add "
                + "`--recovery-file FILE`."
        case .certificateExpiring:
            "Renew the certificate and replace its files. The node loads them without a restart."
        case .clockSkew: "Check the time synchronisation (NTP) of the node."
        case .auditDivergence:
            "Keep a copy of the node's disk as evidence, and follow the advice of "
                + "`warbler cluster status`."
        case .upgradeUnfinished:
            "Follow the advice of `warbler cluster status` to finish the upgrade, or roll it back."
        case .integrationFailing:
            "Run `warbler integration show NAME`, and correct the cause. If events were set aside, "
                + "run `warbler integration resend NAME` or `warbler integration discard NAME`."
        case .detection: "Run `warbler detection list` to review the evidence."
        case .test: "No action is needed. The alert resolves by itself."
        }
    }
}
