package import Homeserver
package import Primitives

/// The state machine of one node's built-in alerts.
///
/// A condition is pending until it has lasted for its hold time, and then fires. A firing alert
/// resolves when its condition has been absent for half the base hold time. All nodes measure these
/// times, but only the notifying node changes the ledger.
package struct AlertEngine: Sendable {
    /// The number of base hold times for which nodes may be missing after a cold start.
    private static let coldStartHoldFactor: UInt64 = 5
    /// The interval at which the record of an unchanged alert is renewed, so that it is not pruned.
    private static let renewalMilliseconds: UInt64 = 3_600_000
    /// The interval at which an unchanged ledger is sent again, because messages can be lost.
    private static let resendMilliseconds: UInt64 = 10_000
    private static let backoff = Backoff(from: 1_000, to: 60_000)

    private struct Failure: Sendable {
        var count: Int
        var message: String
        var retryAt: MonotonicTime
    }

    package private(set) var ledger = AlertLedger()
    private let holdMilliseconds: UInt64
    /// The configured channels.
    package var channels: Set<AlertChannel>
    private var election = NotifierElection()
    private var readiness = AlertReport.Readiness.listening
    private var firstStep: MonotonicTime?
    private var lastWall = WallTime.zero
    private var presentSince: [AlertKey: MonotonicTime] = [:]
    private var clearSince: [AlertKey: MonotonicTime] = [:]
    private var failures: [AlertChannel: Failure] = [:]
    private var lastSent: (ledger: AlertLedger, time: MonotonicTime)?

    /// Creates the state of a node that has just started.
    ///
    /// - Parameter holdMilliseconds: The base hold time, normally one minute.
    /// - Parameter channels: The configured channels.
    package init(holdMilliseconds: UInt64, channels: Set<AlertChannel>) {
        self.holdMilliseconds = holdMilliseconds
        self.channels = channels
    }

    /// Whether this node raises, resolves and delivers alerts.
    package var isNotifier: Bool { election.isNotifier }
    /// The notifying node, or nil if this node knows none.
    package var notifier: NodeID? { election.notifier }

    // MARK: Evaluation

    /// Advances the state machine. Call it about once per second.
    ///
    /// - Parameter isReady: Whether the node has finished starting and is not degraded.
    /// - Returns: The alerts that this call has raised or resolved.
    @discardableResult
    package mutating func step(
        own: NodeID,
        isReady: Bool,
        _ observation: AlertObservation,
        _ silences: AlertSilences,
        now: MonotonicTime,
        wall: WallTime
    ) -> [AlertRecord] {
        let start = firstStep ?? now
        (firstStep, lastWall) = (start, wall)
        let uptime = now.milliseconds(since: start)
        if uptime >= min(holdMilliseconds, NotifierElection.timeoutMilliseconds) {
            readiness = isReady ? .ready : .starting
        }
        election.update(own: own, readiness, now: now)
        ledger.prune(now: wall)
        let open = ledger.records.filter { $0.resolvedAt == nil }
        let openKeys = Set(open.map(\.key))
        presentSince = Self.times(of: Array(observation.conditions.keys), presentSince, now)
        clearSince = Self.times(of: openKeys.filter(observation.isClear), clearSince, now)
        guard isNotifier else {
            failures = [:]
            return []
        }
        var changed: [AlertRecord] = []
        for (key, condition) in observation.conditions where !openKeys.contains(key) {
            let since = presentSince[key] ?? now
            let age = now.milliseconds(since: since)
            let isFromStart = since < start.adding(milliseconds: holdMilliseconds)
            guard age >= hold(of: key.kind, isFromStart: isFromStart) else { continue }
            var record = AlertRecord(key, condition, since: wall.subtracting(milliseconds: age))
            record.updatedAt = wall
            changed.append(record)
        }
        for var record in open {
            if let condition = observation.conditions[record.key] {
                confirm(record, condition, wall: wall)
            } else if let since = clearSince[record.key],
                // A node that has just started may not have noticed the problem again yet.
                now.milliseconds(since: since) >= holdMilliseconds / 2, uptime >= holdMilliseconds
            {
                (record.resolvedAt, record.updatedAt) = (wall, wall)
                let isSilenced = silences.end(for: record.key, at: wall) != nil
                for channel in AlertChannel.allCases
                where !channels.contains(channel)
                    || (isSilenced && record.delivered[channel] == nil)
                {
                    record.delivered[channel] = .resolved
                }
                changed.append(record)
            }
        }
        for record in changed { ledger.add(record) }
        ledger.prune(now: wall)
        return changed.sorted { $0.id < $1.id }
    }

    /// Raises a test alert on any node. The alert has no condition, so it resolves by itself.
    package mutating func raiseTest(on node: String, wall: WallTime) -> AlertRecord {
        let key = AlertKey(.test, named: node)
        if let firing = ledger.firing.first(where: { $0.key == key }) { return firing }
        let condition = AlertCondition(isCritical: false, "An administrator has sent a test alert.")
        let record = AlertRecord(key, condition, since: wall)
        ledger.add(record)
        ledger.prune(now: wall)
        return record
    }

    private static func times(
        of keys: some Sequence<AlertKey>,
        _ old: [AlertKey: MonotonicTime],
        _ now: MonotonicTime
    ) -> [AlertKey: MonotonicTime] {
        Dictionary(uniqueKeysWithValues: keys.map { ($0, old[$0] ?? now) })
    }

    /// Returns the time for which a condition must last.
    ///
    /// - Parameter isFromStart: Whether the condition began when this node started. The nodes of
    ///   a cluster that starts cold can be minutes apart.
    private func hold(of kind: AlertKind, isFromStart: Bool) -> UInt64 {
        let isColdStart = isFromStart && (kind == .nodeDown || kind == .quorumLost)
        return holdMilliseconds
            * (isColdStart ? Self.coldStartHoldFactor : kind.definition.holdMinutes)
    }

    /// Updates the evidence of a firing alert, but seldom, because all nodes store every change.
    private mutating func confirm(_ old: AlertRecord, _ condition: AlertCondition, wall: WallTime) {
        let age = wall > old.updatedAt ? wall.milliseconds(since: old.updatedAt) : 0
        let interval =
            old.evidence == condition.evidence ? Self.renewalMilliseconds : holdMilliseconds
        guard age >= interval || (condition.isCritical && !old.isCritical) else { return }
        var record = AlertRecord(old.key, condition, since: old.id.startedAt)
        record.updatedAt = max(wall, old.updatedAt.adding(milliseconds: 1))
        ledger.add(record)
    }

    // MARK: Other nodes

    /// Returns the report to send to all other nodes.
    package mutating func report(now: MonotonicTime) -> AlertReport {
        var report = AlertReport(
            readiness,
            notifier: notifier,
            errors: failures.mapValues(\.message)
        )
        let isDue =
            lastSent.map {
                $0.ledger != ledger || now >= $0.time.adding(milliseconds: Self.resendMilliseconds)
            } ?? true
        if isDue || election.peers.values.contains(where: { $0.report.readiness == .listening }) {
            report.ledger = ledger
            lastSent = (ledger, now)
        }
        return report
    }

    /// Processes the report of another node.
    package mutating func receive(_ report: AlertReport, from node: NodeID, now: MonotonicTime) {
        election.receive(report, from: node, now: now)
        merge(report.ledger)
    }

    /// Adds the records of a stored or received ledger.
    package mutating func merge(_ other: AlertLedger) {
        for record in other.records { ledger.add(record) }
        ledger.prune(now: lastWall)
    }

    // MARK: Delivery

    /// Returns the notification that this node must send to a channel now, if there is one.
    package func nextNotification(
        for channel: AlertChannel,
        _ silences: AlertSilences,
        now: MonotonicTime,
        wall: WallTime
    ) -> AlertNotification? {
        let failure = failures[channel]
        guard isNotifier, channels.contains(channel), now >= failure?.retryAt ?? .zero else {
            return nil
        }
        let pending = ledger.pending(for: channel, silences, now: wall)
        // Retries take turns, so that a notification that is always refused blocks no other.
        return pending.isEmpty ? nil : pending[(failure?.count ?? 0) % pending.count]
    }

    /// Records that a channel has accepted a notification.
    package mutating func noteDelivery(of notification: AlertNotification, to channel: AlertChannel)
    {
        var record = notification.record
        record.delivered = [channel: notification.stage]
        ledger.add(record)
        failures[channel] = nil
    }

    /// Records a failed delivery. The next attempt follows after 1 s, 2 s, 4 s and so on, up to
    /// one minute.
    package mutating func noteFailure(
        _ message: String,
        of channel: AlertChannel,
        now: MonotonicTime
    ) {
        let count = (failures[channel]?.count ?? 0) + 1
        let pause = min(Self.backoff.delay(afterFailures: count), holdMilliseconds)
        failures[channel] = Failure(
            count: count,
            message: shortened(message, bytesMax: AlertReport.errorBytesMax),
            retryAt: now.adding(milliseconds: pause)
        )
    }

    /// Returns the error of the notifying node's last attempt to use a channel.
    package func error(of channel: AlertChannel) -> String? {
        failures[channel]?.message
            ?? notifier.flatMap { election.peers[$0]?.report.errors[channel] }
    }
}
