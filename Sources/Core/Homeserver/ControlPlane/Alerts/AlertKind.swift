package import Primitives

/// The kinds of built-in alert. The raw values appear in stored data, commands and webhooks.
package enum AlertKind: String, Sendable, CaseIterable {
    case nodeDown = "node_down"
    case quorumLost = "quorum_lost"
    case diskFilling = "disk_filling"
    case backupMissing = "backup_missing"
    case backupStale = "backup_stale"
    case backupWindowShortened = "backup_window_shortened"
    case drillFailed = "drill_failed"
    case certificateExpiring = "certificate_expiring"
    case clockSkew = "clock_skew"
    case auditDivergence = "audit_divergence"
    case upgradeUnfinished = "upgrade_unfinished"
    case integrationFailing = "integration_failing"
    /// An open detection of the anomaly detection.
    case detection
    /// An alert that `warbler alert test` has raised.
    case test

    /// The lowest feature level at which all nodes can decode the kind.
    var requiredLevel: FeatureLevel {
        self == .integrationFailing || self == .backupWindowShortened ? .integrations : .first
    }

    /// Decodes a kind from its raw value.
    package init(from reader: inout ByteReader) throws(DecodeError) {
        let name: String = try reader.string()
        guard let kind = AlertKind(rawValue: name) else { throw .invalid("unknown alert kind") }
        self = kind
    }
}

/// The identity of an alert: its kind and the object that it is about.
package struct AlertKey: Hashable, Sendable, Comparable {
    package static let targetBytesMax = 512

    package let kind: AlertKind
    /// A node name, a backup target, an integration or a detection. Empty for the whole cluster.
    package let target: ByteString

    package init(_ kind: AlertKind, _ target: ByteString = "") {
        self.kind = kind
        self.target = target
    }

    package static func < (left: AlertKey, right: AlertKey) -> Bool {
        (left.kind.rawValue, left.target) < (right.kind.rawValue, right.target)
    }

    /// Appends the kind and the target.
    package func encode(into writer: inout ByteWriter) {
        writer.string(kind.rawValue)
        writer.string(target)
    }

    /// Decodes the kind and the target.
    package init(from reader: inout ByteReader) throws(DecodeError) {
        kind = try AlertKind(from: &reader)
        target = try reader.string()
    }
}
