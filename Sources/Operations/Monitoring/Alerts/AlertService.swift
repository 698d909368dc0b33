package import GatewayCore
package import Alerting
package import ClusterService
package import Configuration
package import Egress
package import Homeserver
import KeyFiles
package import Logging
import MatrixModel
import MultiRaft
import NodeStorage
import Observability
import Partitions
package import Platform
package import Primitives
import Queries
import Synchronization

/// The service that runs a node's `AlertEngine`.
///
/// Evaluation, each slow check, the ledger file and each channel have their own jobs, so that a
/// slow one delays no other. The service starts before the node serves, because a node that
/// restarts without a quorum must still use the webhook and email.
package final class AlertService: Sendable {
    /// A check that can block for several seconds. Only the notifying node runs it.
    package enum SlowCheck: Sendable, CaseIterable {
        case backups, integrations
    }

    /// Sends a text to the alert room once per ID, and blocks until the message is stored.
    package typealias RoomSender = @Sendable (String, CommandID, _ members: [String]) throws -> Void

    /// The parts of the node that exist once it has started.
    struct Started: Sendable {
        let gateway: Gateway
        let sendToRoom: RoomSender
        let check: @Sendable (SlowCheck) throws -> AlertObservation
    }

    let configuration: Configuration
    let engine: Mutex<AlertEngine>
    /// The state of the cluster at the last evaluation. Nil before the first one.
    let cluster = Mutex<ClusterSnapshot?>(nil)
    let started = Mutex<Started?>(nil)
    /// The last result of each slow check.
    let checked = Mutex<[SlowCheck: AlertObservation]>([:])
    /// The last local conditions of each node, including this one.
    let local = Mutex<[NodeID: (alerts: LocalAlerts, time: MonotonicTime)]>([:])
    private let watched = Mutex<[AlertKind: @Sendable () -> String?]>([:])
    /// The probes of this node's resources, whose results travel with the local conditions.
    package let probes: ProbeMonitor
    /// The reason why this node is about to exit.
    private let exitReason = Mutex<String?>(nil)
    private let webhook: AlertWebhook?
    private let heartbeat: AlertWebhook?
    private let mailer: AlertMailer?
    private let lastHeartbeat = Mutex("not sent yet")
    private let logger: Logger
    private let saved = Mutex(AlertLedger())

    /// Creates the service without starting it.
    package init(_ configuration: Configuration, _ policy: EgressPolicy, _ logger: Logger) {
        var anyHost = policy
        // An incomplete allowlist must not suppress alerts. A missing heartbeat is itself noticed.
        anyHost.allowedHosts = []
        webhook = AlertWebhook(configuration.alerts.webhookURL, anyHost)
        heartbeat = AlertWebhook(configuration.alerts.heartbeatURL, policy)
        let hold = UInt64(configuration.testing.alertHoldSeconds) * 1_000
        self.configuration = configuration
        self.logger = logger
        mailer = AlertMailer(configuration, logger)
        probes = ProbeMonitor(aloneSeconds: configuration.testing.alertHoldSeconds, logger)
        engine = Mutex(AlertEngine(holdMilliseconds: hold, channels: []))
    }

    private var recipients: AlertRecipients {
        AlertRecipients(configuration, started.withLock { $0 }?.gateway)
    }

    /// Returns the channels that have a recipient.
    var channels: Set<AlertChannel> {
        let recipients = recipients
        var channels: Set<AlertChannel> = []
        if webhook != nil { channels.insert(.webhook) }
        if !recipients.roomMembers.isEmpty { channels.insert(.room) }
        if mailer != nil, !recipients.addresses.isEmpty { channels.insert(.email) }
        return channels
    }

    /// Loads the ledger, and returns the jobs that evaluate, deliver and store alerts.
    package func start(_ view: ClusterView, _ health: Health) -> [Job] {
        // Without the file, the node receives the ledger from its peers or repeats notifications.
        if let bytes = view.links.seal.read(cache: .alerts),
            let ledger = try? AlertLedger(versioned: bytes[...])
        {
            engine.withLock { $0.merge(ledger) }
        }
        view.links.handle(AlertGossip.self) { [self] gossip, node in
            guard let report = try? AlertReport(versioned: gossip.report[...]) else { return }
            engine.withLock { $0.receive(report, from: node, now: .now) }
        }
        view.links.handle(LocalAlerts.self) { [self] alerts, node in
            local.withLock { $0[node] = (alerts, MonotonicTime.now) }
        }
        let webhookProbe = webhook?.probe { [self] in
            !view.node.isSingleNode && engine.withLock { $0.error(of: .webhook) != nil }
        }
        probes.add([webhookProbe].compactMap { $0 })
        // This job comes first so that it stops last.
        let ledger = Job(
            "alert-ledger",
            every: .seconds(1),
            stopTimeout: nil,
            work: { [self] _ in try save(view) },
            finish: { [self] in try? save(view) }
        )
        let evaluation = Job("alert-evaluation", every: .seconds(1)) { [self] in
            evaluate(view, health, $0)
        }
        // The room and email can gain a recipient at any time.
        let later: [AlertChannel] = mailer == nil ? [.room] : [.room, .email]
        let deliveries = channels.union(later).map { channel in
            Job("alert-\(channel)", every: .seconds(1)) { [self] run in
                deliver(to: channel, view, run)
                if engine.withLock({ $0.channels.contains(channel) && $0.error(of: channel) != nil }
                ) {
                    run.failWithoutLogging()
                }
            }
        }
        let selfCheck = Job("alert-local", every: .seconds(1)) { [self] _ in
            runProbes(view)
            checkLocal(view)
        }
        var jobs = [ledger, evaluation, selfCheck] + SlowCheck.allCases.map(job) + deliveries
        if let heartbeat { jobs.append(heartbeatJob(heartbeat)) }
        if let mailer {
            jobs.append(mailer.retryJob(every: .seconds(configuration.testing.alertHoldSeconds)))
        }
        return jobs
    }

    /// Registers a condition that only this node can observe. Call it before `attach`.
    ///
    /// - Parameter evidence: Returns a sentence without secrets or personal data while the problem
    ///   exists, and otherwise nil. It is called every second and must not block.
    package func watch(_ kind: AlertKind, evidence: @escaping @Sendable () -> String?) {
        precondition(kind.definition.source == .node, "\(kind) is not a local condition")
        watched.withLock { $0[kind] = evidence }
    }

    /// Enables the room and the alerts about backups, integrations and detections.
    package func attach(
        _ gateway: Gateway,
        sendToRoom: @escaping RoomSender,
        check: @escaping @Sendable (SlowCheck) throws -> AlertObservation
    ) {
        started.withLock {
            $0 = Started(
                gateway: gateway,
                sendToRoom: sendToRoom,
                check: check
            )
        }
    }

    private func evaluate(_ view: ClusterView, _ health: Health, _ run: JobRun) {
        // The state of the cluster cannot be read while the node starts.
        guard let snapshot = try? ClusterSnapshot(view, health) else {
            return run.failWithoutLogging()
        }
        cluster.withLock { $0 = snapshot }
        let observation = observe(snapshot)
        // A degraded node may be unable to deliver the alert about itself.
        let isReady = started.withLock { $0 != nil } && !snapshot.isDegraded
        let channels = channels
        let changed = engine.withLock {
            $0.channels = channels
            return $0.step(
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
        let report = engine.withLock { $0.report(now: .now) }
        view.links.broadcast(AlertGossip(report.withVersion()))
    }

    /// Sends the peers the reason why this node is about to exit, for the alert about its failure.
    ///
    /// - Parameter reason: A clause without secrets or personal data.
    package func announceExit(_ reason: String, _ view: ClusterView) {
        exitReason.withLock { $0 = reason }
        view.links.broadcast(LocalAlerts([.nodeDown: reason]))
    }

    private func runProbes(_ view: ClusterView) {
        let reports = local.withLock { $0 }
        let peers = view.links.reachable.filter(\.isUp).compactMap { reports[$0.node]?.alerts }
        probes.step(peers: peers.filter(\.hasProbes).map { $0.hasFailedProbe })
    }

    private func checkLocal(_ view: ClusterView) {
        // An empty message from a node that is still starting would resolve its alerts.
        guard started.withLock({ $0 != nil }) else { return }
        var problems = watched.withLock { $0 }.compactMapValues { $0() }
        problems[.nodeDegraded] = probes.evidence
        problems[.nodeDown] = exitReason.withLock { $0 }
        let alerts = LocalAlerts(problems, failedProbes: probes.failedNames)
        local.withLock { $0[view.node.number] = (alerts, MonotonicTime.now) }
        view.links.broadcast(alerts)
    }

    /// Returns whether a value that is renewed every second is still valid.
    static func isRecent(_ time: MonotonicTime) -> Bool {
        MonotonicTime.now < time.adding(milliseconds: 30_000)
    }

    /// Whether this node has started, notifies and has a quorum. It is false if the evaluation hangs.
    private var isNotifierWithQuorum: Bool {
        guard let snapshot = cluster.withLock({ $0 }), Self.isRecent(snapshot.takenAt) else {
            return false
        }
        return snapshot.hasQuorum == true && engine.withLock { $0.isNotifier }
            && started.withLock { $0 != nil }
    }

    /// The heartbeat requires a quorum, so that one surviving node cannot conceal an outage.
    private func heartbeatJob(_ receiver: AlertWebhook) -> Job {
        Job(
            "alert-heartbeat",
            every: .seconds(configuration.testing.alertHoldSeconds),
            on: .leader { [self] in isNotifierWithQuorum },
            work: { [self] _ in
                do {
                    try receiver.send(.get)
                    lastHeartbeat.withLock { $0 = "delivered at \(utc(WallTime.now))" }
                } catch {
                    lastHeartbeat.withLock { $0 = "failed at \(utc(WallTime.now)): \(error)" }
                    throw error
                }
            }
        )
    }

    /// Describes what this node knows about the heartbeat, without its URL.
    func heartbeatState(_ snapshot: ClusterSnapshot) -> String {
        guard heartbeat != nil else { return "not configured" }
        guard snapshot.hasQuorum != false else { return "paused without a quorum" }
        return engine.withLock { $0.isNotifier }
            ? lastHeartbeat.withLock { $0 } : "configured; the notifying node shows the last result"
    }

    private func job(for check: SlowCheck) -> Job {
        let isNotifier: @Sendable () -> Bool = { [self] in
            // Backups and integrations continue while another region is cut off.
            let isHome = cluster.withLock { $0?.reachesHomeRegion == true }
            let isNotifier = isNotifierWithQuorum || (isHome && engine.withLock { $0.isNotifier })
            if !isNotifier { checked.withLock { $0[check] = nil } }
            return isNotifier
        }
        let interval = Duration.seconds(configuration.testing.alertHoldSeconds)
        return Job("alert-\(check)", every: interval, on: .leader(isNotifier)) { [self] run in
            var found: AlertObservation?
            run.attempt { found = try started.withLock { $0 }?.check(check) }
            checked.withLock { $0[check] = found ?? AlertObservation() }
        }
    }

    private func save(_ view: ClusterView) throws {
        try saved.withLock { saved in
            let ledger = engine.withLock { $0.ledger }
            guard ledger != saved else { return }
            try view.links.seal.write(ledger.withVersion(), toCache: .alerts)
            saved = ledger
        }
    }

    private func deliver(to channel: AlertChannel, _ view: ClusterView, _ run: JobRun) {
        while !run.isCancelled, let snapshot = cluster.withLock({ $0 }),
            let notification = engine.withLock({
                $0.nextNotification(for: channel, snapshot.silences, now: .now, wall: snapshot.time)
            })
        {
            do {
                try send(notification, to: channel, run)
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

    private func send(
        _ notification: AlertNotification,
        to channel: AlertChannel,
        _ run: JobRun
    ) throws {
        let server = configuration.server.name
        switch channel {
        case .webhook:
            let body = notification.webhookBody(server: server) { utc($0) }
            try webhook?.send(.post(body, type: "application/json"))
        case .email:
            let policies = started.withLock { $0 }?.gateway.policies.current
            let branding = (policies ?? Policies(configuration)).branding
            try mailer?.send(notification, to: recipients.addresses, branding, run)
        case .room:
            guard let node = started.withLock({ $0 }) else {
                throw MatrixError.unavailable("The node is still starting.")
            }
            let text = notification.text(server: server) { utc($0) }
            try node.sendToRoom(text, notification.id, recipients.roomMembers)
        }
    }
}
