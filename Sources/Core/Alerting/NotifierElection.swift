import Primitives

/// The choice of the node that raises, resolves and delivers alerts. It needs no quorum, so each
/// side of a network partition has its own notifying node.
///
/// A notifying node keeps its role when a node with a lower ID returns, because every handover
/// risks a repeated notification.
struct NotifierElection: Sendable {
    /// The time without a report after which a node counts as absent.
    static let timeoutMilliseconds: UInt64 = 10_000

    private(set) var peers: [NodeID: (report: AlertReport, receivedAt: MonotonicTime)] = [:]
    private(set) var isNotifier = false
    /// This node if it notifies, or else the peer that reports that it does.
    private(set) var notifier: NodeID?

    mutating func receive(_ report: AlertReport, from node: NodeID, now: MonotonicTime) {
        var report = report
        report.ledger = AlertLedger()
        peers[node] = (report, now)
    }

    mutating func update(own: NodeID, _ readiness: AlertReport.Readiness, now: MonotonicTime) {
        peers = peers.filter {
            now < $0.value.receivedAt.adding(milliseconds: Self.timeoutMilliseconds)
        }
        let reports = peers.mapValues(\.report)
        // This includes a notifying node that only a peer can reach, so that one broken link does
        // not cause a second notifying node.
        let rivals = reports.values.compactMap(\.notifier).filter { $0 != own }
        if readiness == .listening
            || reports.values.contains(where: { $0.readiness.rawValue > readiness.rawValue })
        {
            isNotifier = false
        } else if isNotifier {
            isNotifier = rivals.allSatisfy { own < $0 }
        } else {
            isNotifier =
                rivals.isEmpty
                && !reports.contains { $0.key < own && $0.value.readiness == readiness }
        }
        notifier = isNotifier ? own : reports.filter { $0.value.notifier == $0.key }.keys.min()
    }
}
