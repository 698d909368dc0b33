import Accounts
package import Alerting
package import Configuration
package import Egress
package import GatewayCore
import Homeserver
import KeyFiles
package import Logging
import MatrixModel
import MultiRaft
package import NodeRuntime
import Observability
import Partitions
import Platform
import Primitives
import Synchronization

/// The service that runs a node's `AlertEngine`.
///
/// Evaluation, each slow check, the ledger file and each channel have their own timers, so that a
/// slow one delays no other. The service starts before the node serves, because a node that
/// restarts without a quorum must still use the webhook.
package final class AlertService: Sendable {
    /// A check that can block for several seconds. Only the notifying node runs it.
    package enum SlowCheck: Sendable, CaseIterable {
        case backups, integrations
    }

    /// The parts of the node that exist once it has started.
    struct Started: Sendable {
        let gateway: Gateway
        let check: @Sendable (SlowCheck) throws -> AlertObservation
    }

    let configuration: Configuration
    let channels: Set<AlertChannel>
    let engine: Mutex<AlertEngine>
    /// The state of the cluster at the last evaluation. Nil before the first one.
    let cluster = Mutex<ClusterSnapshot?>(nil)
    let started = Mutex<Started?>(nil)
    /// The last result of each slow check.
    let checked = Mutex<[SlowCheck: (found: AlertObservation, time: MonotonicTime)]>([:])
    private let webhook: AlertWebhook?
    private let logger: Logger
    private let saved = Mutex(AlertLedger())
    private let timers = Mutex<[EverySecond]>([])

    /// The access to the ledger's file, which is nil until the service has started.
    private let seal = Mutex<DirectorySeal?>(nil)

    /// Creates the service without starting it.
    ///
    /// - Throws: `E-CONFIG` if `alerts.webhook_url` is invalid.
    package init(_ configuration: Configuration, _ policy: EgressPolicy, _ logger: Logger) throws {
        let webhook = try configuration.alerts.webhookURL.map { try AlertWebhook($0, policy) }
        var channels: Set<AlertChannel> = []
        if webhook != nil { channels.insert(.webhook) }
        if !configuration.alerts.roomMembers.isEmpty { channels.insert(.room) }
        let hold = UInt64(configuration.testing.alertHoldSeconds) * 1_000
        self.configuration = configuration
        self.logger = logger
        self.webhook = webhook
        self.channels = channels
        engine = Mutex(AlertEngine(holdMilliseconds: hold, channels: channels))
    }

    /// Loads the ledger, and starts to evaluate and to deliver.
    package func start(_ view: ClusterView, _ health: Health) {
        seal.withLock { $0 = view.links.seal }
        // Without the file, the node receives the ledger from its peers or repeats notifications.
        if let bytes = view.links.seal.read(cache: .alerts),
            let ledger = try? AlertLedger(versioned: bytes[...])
        {
            engine.withLock { $0.merge(ledger) }
        }
        view.links.onAlerts.withLock {
            $0 = { [self] gossip, node in
                guard let report = try? AlertReport(versioned: gossip.report[...]) else { return }
                engine.withLock { $0.receive(report, from: node, now: .now) }
            }
        }
        everySecond("wbl-alerts") { [self] in evaluate(view, health) }
        for check in SlowCheck.allCases {
            everySecond("wbl-alert-\(check)") { [self] in run(check) }
        }
        everySecond("wbl-alert-file") { [self] in save() }
        for channel in channels {
            everySecond("wbl-alert-\(channel)") { [self] in deliver(to: channel, view) }
        }
    }

    /// Enables the room and the alerts about backups, integrations and detections.
    package func attach(
        _ gateway: Gateway,
        check: @escaping @Sendable (SlowCheck) throws -> AlertObservation
    ) {
        started.withLock { $0 = Started(gateway: gateway, check: check) }
    }

    /// Stops all timers and stores the ledger.
    package func stop() {
        let running = timers.withLock { timers in
            defer { timers = [] }
            return timers
        }
        for timer in running { timer.stop() }
        save()
    }

    private func everySecond(_ label: String, _ body: @escaping @Sendable () -> Void) {
        let timer = EverySecond(label)
        timers.withLock { $0.append(timer) }
        timer.start(body)
    }

    private func evaluate(_ view: ClusterView, _ health: Health) {
        guard let snapshot = try? ClusterSnapshot(view, health) else { return }
        cluster.withLock { $0 = snapshot }
        let observation = observe(snapshot)
        let isReady = started.withLock { $0 != nil }
        let changed = engine.withLock {
            $0.step(
                own: view.node.number,
                isReady: isReady,
                observation,
                snapshot.silences,
                now: .now,
                wall: snapshot.time
            )
        }
        broadcast(view)
        for record in changed {
            let name = LogValue(record.key.kind.rawValue)
            let target = LogValue(record.key.target.raw)
            if record.resolvedAt == nil {
                let reason = LogValue(record.evidence)
                logger.log(
                    .warning,
                    "alert firing",
                    [.name: name, .target: target, .reason: reason]
                )
            } else {
                logger.log(.notice, "alert resolved", [.name: name, .target: target])
            }
        }
    }

    private func broadcast(_ view: ClusterView) {
        let gossip = AlertGossip(engine.withLock { $0.report(now: .now) }.withVersion())
        view.links.send(view.links.reachable.map { ($0.node, .alerts(gossip)) })
    }

    private func run(_ check: SlowCheck) {
        guard engine.withLock({ $0.isNotifier }), cluster.withLock({ $0?.hasQuorum }) == true,
            let node = started.withLock({ $0 })
        else { return checked.withLock { $0[check] = nil } }
        let interval = UInt64(configuration.testing.alertHoldSeconds) * 1_000
        let due = checked.withLock { $0[check]?.time.adding(milliseconds: interval) } ?? .zero
        guard MonotonicTime.now >= due else { return }
        let found = (try? node.check(check)) ?? AlertObservation()
        checked.withLock { $0[check] = (found, .now) }
    }

    private func save() {
        saved.withLock { saved in
            let ledger = engine.withLock { $0.ledger }
            // A full disk has its own alert, and the next call tries again.
            guard ledger != saved, let seal = seal.withLock({ $0 }),
                (try? seal.write(ledger.withVersion(), toCache: .alerts)) != nil
            else {
                return
            }
            saved = ledger
        }
    }

    private func deliver(to channel: AlertChannel, _ view: ClusterView) {
        while !timers.withLock({ $0.isEmpty }), let snapshot = cluster.withLock({ $0 }),
            let notification = engine.withLock({
                $0.nextNotification(for: channel, snapshot.silences, now: .now, wall: snapshot.time)
            })
        {
            do {
                try send(notification, to: channel)
                engine.withLock { $0.noteDelivery(of: notification, to: channel) }
                // If this node fails now, its successor must not repeat the notification.
                broadcast(view)
            } catch {
                let reason = (error as? MatrixError)?.message ?? "\(error)"
                let isFirst = engine.withLock { engine in
                    defer { engine.noteFailure(reason, of: channel, now: .now) }
                    return engine.error(of: channel) == nil
                }
                guard isFirst else { return }
                return logger.log(
                    .error,
                    "cannot deliver an alert; retrying",
                    [.name: LogValue(channel.rawValue), .reason: LogValue(reason)]
                )
            }
        }
    }

    private func send(_ notification: AlertNotification, to channel: AlertChannel) throws {
        let server = configuration.server.name
        switch channel {
        case .webhook:
            try webhook?.post(notification.webhookBody(server: server) { utc($0) })
        case .room:
            guard let gateway = started.withLock({ $0?.gateway }) else {
                throw MatrixError.unavailable("The node is still starting.")
            }
            let text = notification.text(server: server) { utc($0) }
            let members = configuration.alerts.roomMembers
            try gateway.waiting {
                try await gateway.sendAlert(text, as: notification.id, to: members)
            }
        }
    }
}
