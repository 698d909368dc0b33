package import AdminProtocol
import Alerting
package import ClusterService
package import Homeserver
package import Primitives
import Synchronization

/// The admin commands that only need the state of this node.
extension AlertService {
    private static var resolvedShownMax: Int { 20 }

    /// Returns the alerts, the silences and the state of the channels.
    ///
    /// - Parameter withDetections: Whether the caller may know about detections.
    package func list(
        _ view: ClusterView,
        _ health: Health,
        withDetections: Bool
    ) throws
        -> AlertListResponse
    {
        let cluster = try ClusterSnapshot(view, health)
        let engine = engine.withLock { $0 }
        func isShown(_ key: AlertKey) -> Bool { key.isShown(withDetections: withDetections) }
        let firing = engine.ledger.firing.filter { isShown($0.key) }
        let resolved = engine.ledger.records.filter { $0.resolvedAt != nil && isShown($0.key) }
            .sorted { $0.resolvedAt ?? .zero > $1.resolvedAt ?? .zero }
        let silences = cluster.silences.ends.filter { $0.value > cluster.time && isShown($0.key) }
        return AlertListResponse(
            alerts: (firing.filter(\.isCritical) + firing.filter { !$0.isCritical }).map {
                AlertResponse(
                    $0,
                    silencedUntil: cluster.silences.end(for: $0.key, at: cluster.time)
                )
            },
            resolved: resolved.prefix(Self.resolvedShownMax).map { AlertResponse($0) },
            silences: silences.sorted { $0.key < $1.key }.map {
                AlertSilenceResponse($0.key, until: $0.value)
            },
            channels: AlertChannel.allCases.map { channel in
                let isConfigured = channels.contains(channel)
                let pending =
                    isConfigured
                    ? engine.ledger.pending(for: channel, cluster.silences, now: cluster.time).count
                    : 0
                return .init(
                    name: channel.rawValue,
                    configured: isConfigured,
                    pending: Int64(pending),
                    error: pending > 0 ? engine.error(of: channel) : nil
                )
            },
            notifyingNode: engine.notifier.flatMap { cluster.names[$0] },
            heartbeat: heartbeatState(cluster)
        )
    }

    /// Returns the kind and the target of each firing alert that is not silenced.
    package func firing(withDetections: Bool) -> [String] {
        let cluster = cluster.withLock { $0 }
        return engine.withLock { $0.ledger.firing }.map(\.key)
            .filter { key in cluster.flatMap { $0.silences.end(for: key, at: $0.time) } == nil }
            .filter { $0.isShown(withDetections: withDetections) }
            .map { $0.kind.rawValue + ($0.target.isEmpty ? "" : " \($0.target.raw)") }
    }

    /// Raises a test alert, which the notifying node delivers like any other alert.
    package func raiseTest(_ view: ClusterView, _ health: Health) throws -> AlertResponse {
        let cluster = try ClusterSnapshot(view, health)
        guard !channels.isEmpty else {
            throw AdminFailure.badArgument(
                "No channel is configured, and the server has no owner. Run "
                    + "`warbler policy set alerts.room_members NAME`, or "
                    + "set `alerts.webhook_url` or `alerts.email_addresses` on all nodes and "
                    + "restart them."
            )
        }
        return AlertResponse(
            engine.withLock { $0.raiseTest(on: cluster.ownName, wall: cluster.time) }
        )
    }
}

extension AlertKey {
    fileprivate func isShown(withDetections: Bool) -> Bool { withDetections || kind != .detection }
}

extension AlertResponse {
    fileprivate init(_ record: AlertRecord, silencedUntil end: WallTime? = nil) {
        self.init(
            id: record.id.description,
            kind: record.key.kind.rawValue,
            target: record.key.target.isEmpty ? nil : record.key.target.raw,
            severity: record.severity,
            startedAt: Int64(clamping: record.id.startedAt.milliseconds),
            evidence: record.evidence,
            remedy: record.key.kind.definition.remedy
        )
        resolvedAt = record.resolvedAt.map { Int64(clamping: $0.milliseconds) }
        silencedUntil = end.map { Int64(clamping: $0.milliseconds) }
    }
}

extension AlertSilenceResponse {
    /// Creates the description of a silence. `end` is nil if the silence has ended.
    package init(_ key: AlertKey, until end: WallTime?) {
        self.init(
            kind: key.kind.rawValue,
            target: key.target.isEmpty ? nil : key.target.raw,
            silencedUntil: end.map { Int64(clamping: $0.milliseconds) }
        )
    }
}
