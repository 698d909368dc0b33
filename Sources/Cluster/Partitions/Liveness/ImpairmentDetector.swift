package import Primitives

/// The result of comparing the speed of the nodes. Leadership and readiness both follow it.
package struct ImpairmentStatus: Hashable, Sendable {
    /// The impaired nodes, which can include this node. They are never a majority.
    package var impairments: [NodeID: Impairment] = [:]
    /// Whether this node's disk is slow, and most voters have no much faster disk. Giving up
    /// leadership would then gain nothing.
    package var areMostDisksSlow = false

    package init() {}
}

/// A detector of gray failures, which decides whether this node is persistently much slower than
/// its peers. It is a value type without a clock or I/O.
///
/// Each node detects only its own impairment and announces it, so all nodes agree on the result.
/// Link quality is measured by the gaps between reports, regardless of distance and clock skew.
///
/// An impaired node transfers its leaderships and receives no new ones, but keeps its votes. Pauses
/// of less than 100 ms and slow reads from the disk are not measured.
///
/// - SeeAlso: `Specs/Design/Architecture.md`, "Failure detection".
package struct ImpairmentDetector: Sendable {
    /// The last report of a peer, and the delays of its reports.
    private struct Peer: Sendable {
        var report: LatencyReport
        var receivedAt: MonotonicTime
        var expectedGapMilliseconds: UInt64 = 0
        var delays = DelayBucket()

        /// Returns the delays as if the next report arrived now, which includes a current silence.
        func delays(at now: MonotonicTime) -> DelayBucket {
            var bucket = delays
            bucket.record(
                gap: now.milliseconds(since: receivedAt),
                expected: expectedGapMilliseconds
            )
            return bucket
        }

        /// Returns the delays of the worse direction of the link.
        func linkMilliseconds(at now: MonotonicTime) -> UInt64 {
            max(delays(at: now).milliseconds, report.linkMilliseconds)
        }
    }

    private static let roundMilliseconds: UInt64 = 200
    /// A measurement is much worse than a peer's if it is this many times as high.
    private static let ratio: UInt64 = 4
    /// The lowest measurements that count as slow, however fast the peers are.
    private static let slowDiskMilliseconds: UInt64 = 150
    private static let slowDelaysMilliseconds: UInt64 = 1_700
    /// The amount of evidence at which this node is persistently slow.
    private static let evidenceMillisecondsMax: UInt64 = 3_000
    /// The time without symptoms that ends an impairment. It doubles with each relapse.
    private static let recovery = Backoff(from: 10_000, to: 160_000)
    /// An impairment that begins within this time after the previous one is a relapse.
    private static let relapseMilliseconds: UInt64 = 600_000
    /// The age up to which a report describes the disk and the process of its sender.
    private static let recentMilliseconds: UInt64 = 6_000
    /// The silence after which a peer is forgotten. A lossy link can take long to reconnect.
    private static let forgetMilliseconds: UInt64 = 60_000

    private var own: LatencyReport
    private var nodes: [NodeID] = []
    private var voters: [NodeID] = []
    private var peers: [NodeID: Peer] = [:]
    private var stalls = DelayBucket()
    private var lastRound: MonotonicTime?
    /// A leaky bucket that fills while this node has a symptom.
    private var evidenceMilliseconds: UInt64 = 0
    private var relapses = 0
    private var lastSymptomAt = MonotonicTime.zero
    private var recoveredAt: MonotonicTime?
    package private(set) var status = ImpairmentStatus()

    package init(_ node: NodeID) { own = LatencyReport(from: node) }

    /// The time at which to run again if no input arrives. A node without peers stays idle.
    package var due: MonotonicTime {
        guard !nodes.isEmpty else { return .distantFuture }
        return lastRound?.adding(milliseconds: Self.roundMilliseconds) ?? .zero
    }

    /// Processes the inputs. If a round is due, updates `status` and returns the reports to send.
    ///
    /// - Parameter diskMilliseconds: See `LatencyReport.diskMilliseconds`.
    /// - Parameter roundTripMilliseconds: Returns the lowest recent round-trip time to a peer.
    package mutating func run(
        _ inputs: [LivenessInput],
        now: MonotonicTime,
        diskMilliseconds: UInt64,
        roundTripMilliseconds: (NodeID) -> UInt64
    ) -> [(to: NodeID, report: LatencyReport)] {
        for input in inputs {
            switch input {
            case .peers(let all): nodes = all
            case .voters(let all): voters = all
            case .ended(let node): peers[node] = nil
            case .latency(let report): record(report, now, roundTripMilliseconds(report.from))
            case .message, .diskSynced: break
            }
        }
        // The removal of the last peer must still end an impairment.
        guard now >= due || nodes.isEmpty else { return [] }
        let elapsed = lastRound.map { now.milliseconds(since: $0) } ?? 0
        lastRound = nodes.isEmpty ? nil : now
        stalls.record(gap: elapsed, expected: Self.roundMilliseconds)
        own.stallMilliseconds = stalls.milliseconds
        own.diskMilliseconds = diskMilliseconds
        peers = peers.filter {
            nodes.contains($0.key)
                && now.milliseconds(since: $0.value.receivedAt) < Self.forgetMilliseconds
        }
        let recent = peers.values.filter {
            now.milliseconds(since: $0.receivedAt) < Self.recentMilliseconds
        }
        updateOwnImpairment(recent, elapsed: min(elapsed, DelayBucket.delayMillisecondsMax), now)
        updateStatus(recent)
        return nodes.map { (to: $0, report: report(for: $0, now)) }
    }

    private mutating func record(
        _ report: LatencyReport,
        _ now: MonotonicTime,
        _ roundTrip: UInt64
    ) {
        var peer = peers.removeValue(forKey: report.from) ?? Peer(report: report, receivedAt: now)
        // On a long link, the repair of an occasional lost packet takes up to two round trips.
        peer.expectedGapMilliseconds = Self.roundMilliseconds + 2 * roundTrip
        peer.delays = peer.delays(at: now)
        peer.report = report
        peer.receivedAt = now
        peers[report.from] = peer
    }

    private func report(for node: NodeID, _ now: MonotonicTime) -> LatencyReport {
        var report = own
        report.linkMilliseconds = peers[node]?.delays(at: now).milliseconds ?? 0
        let others = peers.filter { $0.key != node }.map { $0.value.delays(at: now).milliseconds }
        report.otherLinkMilliseconds = others.min() ?? report.linkMilliseconds
        return report
    }

    /// Begins or ends this node's impairment.
    private mutating func updateOwnImpairment(
        _ recent: [Peer],
        elapsed: UInt64,
        _ now: MonotonicTime
    ) {
        let found = symptom(comparedWith: recent, now)
        if found != nil {
            evidenceMilliseconds = min(evidenceMilliseconds + elapsed, Self.evidenceMillisecondsMax)
        } else {
            evidenceMilliseconds -= min(evidenceMilliseconds, elapsed)
        }
        own.isSlow = evidenceMilliseconds >= (own.isSlow ? 1 : Self.evidenceMillisecondsMax)
        // One slow sync does not prolong an impairment, and silence does not prove a recovery.
        if evidenceMilliseconds >= Self.evidenceMillisecondsMax / 3
            || !isMajority(recent, where: { _ in true })
        {
            lastSymptomAt = now
        }
        let isReplaceable = isMajority(Array(peers.values)) {
            !$0.report.isSlow && $0.report.impairment == nil
        }
        if !isReplaceable {
            own.impairment = nil
        } else if own.impairment != nil {
            let required = Self.recovery.delay(afterFailures: relapses + 1)
            guard now.milliseconds(since: lastSymptomAt) >= required else { return }
            own.impairment = nil
            recoveredAt = now
        } else if own.isSlow, let found {
            own.impairment = found
            guard let recovered = recoveredAt else { return }
            recoveredAt = nil
            let isRelapse = now.milliseconds(since: recovered) < Self.relapseMilliseconds
            relapses = isRelapse ? relapses + 1 : 0
        }
    }

    /// Returns a measurement that is slow at present, and much worse than that of a majority.
    private func symptom(comparedWith recent: [Peer], _ now: MonotonicTime) -> Impairment? {
        // A process that is stopped repeatedly also measures slow syncs and slow links.
        if own.stallMilliseconds >= Self.slowDelaysMilliseconds,
            isMajority(
                recent,
                where: { $0.report.stallMilliseconds <= own.stallMilliseconds / Self.ratio }
            )
        {
            return .process
        }
        if own.diskMilliseconds >= Self.slowDiskMilliseconds,
            isMajority(recent, where: hasFasterDisk)
        {
            return .disk
        }
        // Heavy loss silences a connection for many seconds, so older reports count too. One good
        // link shows that the fault is elsewhere, for example between two regions.
        let links = peers.values.map { $0.linkMilliseconds(at: now) }
        guard let best = links.min(), let worst = links.max(),
            worst >= Self.slowDelaysMilliseconds, best >= Self.slowDelaysMilliseconds / Self.ratio
        else { return nil }
        let hasWorstLinks = isMajority(Array(peers.values)) {
            $0.report.otherLinkMilliseconds <= $0.linkMilliseconds(at: now) / Self.ratio
        }
        return hasWorstLinks ? .network : nil
    }

    private func hasFasterDisk(_ peer: Peer) -> Bool {
        peer.report.diskMilliseconds <= own.diskMilliseconds / Self.ratio
    }

    private mutating func updateStatus(_ recent: [Peer]) {
        var impairments: [NodeID: Impairment] = [:]
        impairments[own.from] = own.impairment
        for (node, peer) in peers { impairments[node] = peer.report.impairment }
        // Nodes that became impaired simultaneously withdraw in their next round.
        let healthy = (nodes + [own.from]).filter { impairments[$0] == nil }
        status.impairments = isMajority(healthy) ? impairments : [:]
        status.areMostDisksSlow =
            own.diskMilliseconds >= Self.slowDiskMilliseconds
            && isMajority(recent.filter { !hasFasterDisk($0) }.map(\.report.from) + [own.from])
    }

    private func isMajority(_ candidates: [Peer], where matches: (Peer) -> Bool) -> Bool {
        isMajority(candidates.filter(matches).map(\.report.from))
    }

    /// Returns whether `group` includes most of the voters and at least half of all nodes.
    private func isMajority(_ group: [NodeID]) -> Bool {
        let votes = voters.count { group.contains($0) }
        return 2 * votes > voters.count && 2 * group.count > nodes.count
    }
}
