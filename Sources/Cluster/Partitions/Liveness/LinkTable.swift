import Primitives

/// A table of the peers that this node reaches in both directions, and of its broken links.
///
/// A link is *broken* if this node does not reach a peer that a third node still reaches. The peer
/// is then running, and a leader on the third node could serve both ends of the link.
///
/// Received support is the evidence of contact. It requires a request and a response, and it does
/// not depend on the peer's scheduler.
struct LinkTable: Sendable {
    /// A period of uninterrupted support from one peer, in ticks.
    private struct Contact: Sendable {
        var since: UInt64
        var until: UInt64
    }

    /// A shorter gap in the support does not interrupt the contact (1 s).
    private static let gapTicks: UInt64 = 10
    /// The duration of contact after which a link is steady (5 s). It exceeds the time that all
    /// nodes need to reconnect to a peer that has returned.
    private static let steadyTicks: UInt64 = 50
    /// The time for which a third node must still reach a peer after this node has lost contact
    /// (2 s). The contacts with a failed peer end at slightly different times on each node.
    private static let confirmationTicks: UInt64 = 20
    /// The time after which a link that no third node confirms as broken is forgotten (30 s).
    private static let forgetTicks: UInt64 = 300

    private var contacts: [NodeID: Contact] = [:]
    /// The last tick at which a third node confirmed that the link to a peer is broken.
    private var confirmedBroken: [NodeID: UInt64] = [:]
    /// The broken links that each peer last reported.
    private(set) var reportedBroken: [NodeID: [NodeID]] = [:]
    /// The steady links that each peer last reported.
    private(set) var reportedSteady: [NodeID: [NodeID]] = [:]

    mutating func note(_ support: NodeSupport, now: MonotonicTime, tick: UInt64) {
        for grant in support.received where grant.endsNanoseconds > now {
            let left = grant.endsNanoseconds.nanoseconds(since: now) / TickCounter.tickNanoseconds
            let known = contacts[grant.by].flatMap { tick <= $0.until + Self.gapTicks ? $0 : nil }
            contacts[grant.by] = Contact(since: known?.since ?? tick, until: tick + left)
            if isSteady(grant.by, tick) { confirmedBroken[grant.by] = nil }
        }
    }

    /// Compares the peers that the sender of `heartbeat` reaches with those that this node reaches.
    ///
    /// - Parameter earliest: A tick that is known to precede the sending of the heartbeat, if any.
    mutating func note(
        _ heartbeat: CoalescedHeartbeat,
        sentAfter earliest: UInt64?,
        peers: [NodeID],
        tick: UInt64
    ) {
        reportedBroken[heartbeat.from] = heartbeat.unreached
        reportedSteady[heartbeat.from] = heartbeat.reached
        guard let earliest, isSteady(heartbeat.from, tick) else { return }
        for node in heartbeat.reached where peers.contains(node) {
            guard earliest >= (contacts[node]?.until ?? 0) + Self.confirmationTicks else {
                continue
            }
            confirmedBroken[node] = tick
        }
    }

    /// Returns whether this node currently has support from `node`.
    func reaches(_ node: NodeID, _ tick: UInt64) -> Bool {
        contacts[node].map { tick <= $0.until } ?? false
    }

    func isSteady(_ node: NodeID, _ tick: UInt64) -> Bool {
        contacts[node].map { tick <= $0.until && tick >= $0.since + Self.steadyTicks } ?? false
    }

    /// Returns whether the link to `node` is broken. A link stays broken until it is steady again.
    func isBroken(_ node: NodeID, _ tick: UInt64) -> Bool {
        confirmedBroken[node].map { tick < $0 + Self.forgetTicks } ?? false
    }
}

extension ReplicaScheduler {
    /// Returns whether this node and a peer currently reach each other.
    func reaches(_ peer: NodeID) -> Bool { peerTracker.links.reaches(peer, tick) }

    /// Returns the running nodes to which `node` has a broken link. The result is empty for a peer
    /// that this node does not reach, because its last report may be out of date.
    func unreached(by node: NodeID) -> [NodeID] {
        guard node == peerTracker.own else {
            return reaches(node) ? peerTracker.links.reportedBroken[node] ?? [] : []
        }
        return peerTracker.nodes.filter { peerTracker.links.isBroken($0, tick) }
    }
}
