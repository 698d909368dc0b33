package import Encryption
package import Primitives
import Raft

/// The state of the protocol that synchronises the cluster key ring among the members of the key
/// partition.
///
/// Each member must know which epochs this node holds, and this node must know which epochs they
/// hold. A message is retransmitted until both are true.
package struct KeyRingSync: Sendable {
    private struct PeerState: Sendable {
        /// The newest report of this node that the peer is known to have received.
        var confirmed = KeyRingReport.Edition.none
        var awaitsResponse = false
        /// The report that the last message carried, and the time at which it was sent.
        var sentEdition = KeyRingReport.Edition.none
        var sentAt = MonotonicTime.zero
    }

    /// The retransmission interval, in nanoseconds.
    package static let retransmitInterval: UInt64 = 2_000_000_000

    private var peers: [ReplicaID: PeerState] = [:]
    /// The time of the next retransmission, on the clock passed to `pendingMessages`. It is nil
    /// while all members are in sync.
    package private(set) var due: MonotonicTime?

    package init() {}

    package mutating func receive(_ message: KeyRingSyncMessage) {
        peers[message.from, default: PeerState()].confirmed = message.acknowledged
        if message.needsReply { peers[message.from]?.awaitsResponse = true }
    }

    /// Returns the messages to send now, in member order.
    ///
    /// - Parameter tracker: The members' reports, including the report of `own`.
    /// - Parameter now: The current monotonic time.
    package mutating func pendingMessages(
        from own: ReplicaID,
        _ ring: ClusterKeyRing,
        _ tracker: KeyEpochTracker,
        now: MonotonicTime
    ) -> [KeyRingSyncMessage] {
        guard let ownReport = tracker.report(of: own) else { return [] }
        let others = tracker.members.members.filter { $0 != own }
        peers = peers.filter { others.contains($0.key) }
        due = nil
        var pendingMessages: [KeyRingSyncMessage] = []
        for other in others {
            var peer = peers[other] ?? PeerState()
            let report = tracker.report(of: other)
            let lacksKeys = report.map { ring.holdsMore(than: $0) } ?? false
            let isInSync =
                report != nil && !lacksKeys && peer.confirmed == ownReport.edition
            let isSendDue =
                peer.sentEdition != ownReport.edition
                || now >= peer.sentAt.adding(nanoseconds: Self.retransmitInterval)
            if peer.awaitsResponse || !isInSync && isSendDue {
                pendingMessages.append(
                    KeyRingSyncMessage(
                        from: own,
                        to: other,
                        report: ownReport,
                        acknowledged: report?.edition ?? .none,
                        needsReply: !isInSync,
                        handover: lacksKeys ? ring.handover : nil
                    )
                )
                peer.awaitsResponse = false
                peer.sentEdition = ownReport.edition
                peer.sentAt = now
            }
            if !isInSync {
                due = min(
                    due ?? .distantFuture,
                    peer.sentAt.adding(nanoseconds: Self.retransmitInterval)
                )
            }
            peers[other] = peer
        }
        return pendingMessages
    }
}
