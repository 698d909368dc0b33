import Homeserver
import MatrixModel
package import Primitives

/// A message that an alert has reached a stage. See `Specs/Formats/Alerts.md`.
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
        record.key.kind.definition.title
            + (record.key.target.isEmpty ? "" : " (\(record.key.target))")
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
                    record.key.kind.definition.remedy, start,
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
            "remedy": .string(record.key.kind.definition.remedy),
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
