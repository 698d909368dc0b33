import Encryption
import Partitions
import Primitives
import Raft
import Synchronization

/// The messages that the key ring loop exchanges with other nodes.
extension KeyRingLoop {
    func send(
        from own: ReplicaID,
        _ held: ClusterKeyRing,
        _ now: MonotonicTime,
        _ work: inout Work
    ) {
        let pendingMessages = work.sync.pendingMessages(from: own, held, work.tracker, now: now)
        let requests = work.destructions.pendingMessages(from: own, held, now: now)
        guard !pendingMessages.isEmpty || !requests.isEmpty else { return }
        var outgoing: [(to: NodeID, message: PeerMessage)] = []
        for syncMessage in pendingMessages {
            outgoing.append((syncMessage.to.node, .keyRingSync(syncMessage)))
        }
        for request in requests { outgoing.append((request.to.node, .keyDestruction(request))) }
        node.delegate.send(outgoing)
    }

    /// Handles a key ring sync message. A message for another replica or from a non-member is
    /// dropped; the sender repeats it if it matters.
    func receive(_ syncMessage: KeyRingSyncMessage, _ work: inout Work) throws -> Step? {
        guard syncMessage.to == work.own,
            work.tracker.record(syncMessage.report, of: syncMessage.from)
        else {
            return nil
        }
        work.sync.receive(syncMessage)
        let held = node.keys.ring
        let isOlderCopy = syncMessage.acknowledged.generation > held.generation
        guard isOlderCopy || syncMessage.handover != nil else { return nil }
        let next = try changeDurably(&work) { ring throws(KeyError) in
            var next = ring
            if let handover = syncMessage.handover { next = try next.merging(handover) }
            // Raise the generation so that other nodes accept this node's next report.
            if isOlderCopy { next = next.advancingGeneration(syncMessage.acknowledged.generation) }
            return next
        }
        guard !next.hasSameKeys(of: held) else { return nil }
        // Work that was waiting for a key may now be able to unwrap it.
        node.retryKeyWaiters()
        return .epochsReceived
    }

    // MARK: Removed nodes

    /// Requests that removed nodes destroy their key rings once they are no longer members of any
    /// partition, and records their confirmations.
    func requestKeyDestruction(_ removed: [NodeID], _ now: MonotonicTime, _ work: inout Work) {
        work.destructions.setRemovedNodes(removed)
        for removedNode in work.destructions.takeConfirmed(now) {
            node.recordKeyRingsDestroyed(removedNode) { [inbox] in
                inbox.put(.destructionRecorded(removedNode, $0))
            }
        }
        guard work.destructions.beginMembersQuery(now) else { return }
        node.confirmMembers { [inbox] in inbox.put(.membersConfirmed($0)) }
    }

    func release(_ isKnown: Bool, _ work: inout Work) throws {
        // A partition that still has the node as a member would lose that replica's data together
        // with the key rings.
        try work.destructions.release { try isKnown && !node.isMember($0) }
    }

    func receive(_ request: KeyDestructionRequest, _ work: inout Work) throws -> Step? {
        // The target replica does not matter, because no replica of a removed node ever returns.
        guard request.to.node == node.shared.node,
            request.clusterID == node.keys.ring.clusterID
        else { return nil }
        guard !request.isDone else {
            work.destructions.finish(request.from.node)
            return nil
        }
        let isFirst = !work.isDestroyed
        if isFirst {
            work.destructionRequesters.insert(request.from.node)
            guard try isRemovalConfirmed(by: work.destructionRequesters) else { return nil }
            try ring.destroy()
        }
        work.isDestroyed = true
        let response = KeyDestructionRequest(
            request.clusterID,
            from: request.to,
            to: request.from,
            isDone: true
        )
        node.delegate.send([(response.to.node, .keyDestruction(response))])
        return isFirst ? .keyRingsDestroyed : nil
    }

    /// Returns whether this node has applied its own removal, or two members have reported it. One
    /// report is enough only if no second member exists.
    private func isRemovalConfirmed(by requesters: Set<NodeID>) throws -> Bool {
        let (own, former) = (node.shared.node, try node.formerNodes())
        guard !former.contains(own), requesters.count < 2 else { return true }
        return try Set(node.keyMembers().members.map(\.node)).isSubset(
            of: requesters.union(former + [own])
        )
    }
}

/// The progress of key ring destruction on each removed node that may still be able to decrypt
/// erased data.
struct KeyDestructionTracker: Sendable {
    private enum State: Sendable {
        /// A partition may still need the node.
        case needed
        case requested(at: MonotonicTime?, backoff: Backoff)
        /// The node has confirmed the destruction, which is to be recorded at this time.
        case confirmed(recordAt: MonotonicTime)
        case recording
    }

    /// The retry intervals, in nanoseconds. A node that does not respond is probably
    /// switched off, so requests back off exponentially.
    private static let backoff = Backoff(from: KeyRingSync.retransmitInterval, to: 60_000_000_000)

    private var states: [NodeID: State] = [:]
    private var membersQueriedAt: MonotonicTime?
    private var isQueryPending = false

    /// The time at which the next action is due.
    private(set) var due: MonotonicTime?

    /// Replaces the set of tracked nodes with `removed`.
    mutating func setRemovedNodes(_ removed: [NodeID]) {
        states = states.filter { removed.contains($0.key) }
        for node in removed where states[node] == nil { states[node] = .needed }
        if states.isEmpty { due = nil }
    }

    /// Returns true if the caller must now check whether any partition still needs the removed
    /// nodes, and marks that query as pending.
    mutating func beginMembersQuery(_ now: MonotonicTime) -> Bool {
        let isWanted = states.values.contains { if case .needed = $0 { true } else { false } }
        guard isWanted, !isQueryPending else { return false }
        if let last = membersQueriedAt,
            now < last.adding(nanoseconds: KeyRingSync.retransmitInterval)
        {
            return false
        }
        membersQueriedAt = now
        isQueryPending = true
        return true
    }

    mutating func release(_ isFree: (NodeID) throws -> Bool) rethrows {
        isQueryPending = false
        for (node, state) in states {
            guard case .needed = state, try isFree(node) else { continue }
            states[node] = .requested(at: nil, backoff: Self.backoff)
        }
    }

    mutating func finish(_ node: NodeID) {
        if case .requested? = states[node] { states[node] = .confirmed(recordAt: .zero) }
    }

    mutating func takeConfirmed(_ now: MonotonicTime) -> [NodeID] {
        let confirmed = states.keys.sorted().filter { node in
            guard case .confirmed(let time)? = states[node] else { return false }
            return time <= now
        }
        for node in confirmed { states[node] = .recording }
        return confirmed
    }

    /// Schedules another attempt after recording a confirmation has failed.
    mutating func retryRecording(_ node: NodeID, _ now: MonotonicTime) {
        if case .recording? = states[node] {
            states[node] = .confirmed(
                recordAt: now.adding(nanoseconds: KeyRingSync.retransmitInterval)
            )
        }
    }

    /// Returns the requests to send now, and updates `due`.
    mutating func pendingMessages(
        from own: ReplicaID,
        _ ring: ClusterKeyRing,
        now: MonotonicTime
    ) -> [KeyDestructionRequest] {
        due = nil
        var pendingMessages: [KeyDestructionRequest] = []
        for node in states.keys.sorted() {
            switch states[node] {
            case .needed?:
                if !isQueryPending {
                    due = min(
                        due ?? .distantFuture,
                        (membersQueriedAt ?? .zero).adding(
                            nanoseconds: KeyRingSync.retransmitInterval
                        )
                    )
                }
            case .requested(let last, var backoff)?:
                if last == nil || now >= last!.adding(nanoseconds: backoff.first) {
                    pendingMessages.append(
                        KeyDestructionRequest(
                            ring.clusterID,
                            from: own,
                            to: ReplicaID(of: node),
                            isDone: false
                        )
                    )
                    if last != nil { _ = backoff.next() }
                    states[node] = .requested(at: now, backoff: backoff)
                    due = min(due ?? .distantFuture, now.adding(nanoseconds: backoff.first))
                } else {
                    due = min(due ?? .distantFuture, last!.adding(nanoseconds: backoff.first))
                }
            case .confirmed(let time)?: due = min(due ?? .distantFuture, time)
            case .recording?, nil: break
            }
        }
        return pendingMessages
    }
}
