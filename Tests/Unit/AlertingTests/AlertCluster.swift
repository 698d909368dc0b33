import Alerting
import Homeserver
import Primitives
import Testing

/// Three alert engines with the production hold time, a shared clock and a network that tests can
/// cut. Reports pass through their encoding.
struct AlertCluster {
    private(set) var engines: [UInt32: AlertEngine] = [:]
    /// The pairs of nodes that cannot exchange reports.
    var cuts: Set<Set<UInt32>> = []
    var failingChannels: Set<AlertChannel> = []
    var silences = AlertSilences()
    /// The observation of all nodes.
    var observation = AlertObservation(of: Set(AlertKind.allCases))
    private(set) var delivered: [AlertChannel: [AlertNotification]] = [.webhook: [], .room: []]
    private(set) var failedAttempts = 0
    private var milliseconds: UInt64 = 0

    var wall: WallTime { WallTime(milliseconds: 1_700_000_000_000 + milliseconds) }
    var notifiers: [UInt32] { engines.filter(\.value.isNotifier).keys.sorted() }

    /// Starts three nodes, and runs them for `seconds`.
    init(after seconds: Int = 100) {
        for node in UInt32(1)...3 { start(node) }
        run(seconds)
    }

    func stages(_ channel: AlertChannel = .webhook) -> [AlertStage] {
        (delivered[channel] ?? []).map(\.stage)
    }

    mutating func start(_ node: UInt32, with stored: AlertLedger = AlertLedger()) {
        engines[node] = AlertEngine(holdMilliseconds: 60_000, channels: [.webhook, .room])
        engines[node]?.merge(stored)
    }

    /// Stops a node and returns its ledger.
    @discardableResult
    mutating func kill(_ node: UInt32) -> AlertLedger {
        engines.removeValue(forKey: node)?.ledger ?? AlertLedger()
    }

    mutating func raise(_ kind: AlertKind, _ target: String = "x", isCritical: Bool = true) {
        observation.add(kind, target, isCritical: isCritical, "Evidence.")
    }

    mutating func repair() { observation = AlertObservation(of: Set(AlertKind.allCases)) }

    /// Lets time pass without running any node.
    mutating func skip(seconds: UInt64) { milliseconds += seconds * 1_000 }

    mutating func run(_ seconds: Int) {
        for _ in 0..<seconds {
            milliseconds += 1_000
            for node in engines.keys.sorted() { step(node) }
        }
    }

    private mutating func step(_ node: UInt32) {
        guard var engine = engines[node] else { return }
        let now = MonotonicTime(milliseconds: milliseconds)
        engine.step(own: NodeID(node), isReady: true, observation, silences, now: now, wall: wall)
        for channel in AlertChannel.allCases {
            while let next = engine.nextNotification(for: channel, silences, now: now, wall: wall) {
                if failingChannels.contains(channel) {
                    failedAttempts += 1
                    engine.noteFailure("refused", of: channel, now: now)
                } else {
                    delivered[channel]?.append(next)
                    engine.noteDelivery(of: next, to: channel)
                }
            }
        }
        let sent = engine.report(now: now)
        engines[node] = engine
        guard let report = try? AlertReport(versioned: sent.withVersion()[...]), report == sent
        else {
            Issue.record("The report changed in its encoding.")
            return
        }
        for other in engines.keys.sorted() where other != node && !cuts.contains([node, other]) {
            engines[other]?.receive(report, from: NodeID(node), now: now)
        }
    }
}
