import Encryption
import Partitions
import Primitives
import Raft
import Synchronization

/// What a node's ring loop says to others, and hears of them.
extension RingLoop {
    func send(
        from own: ReplicaID,
        _ held: ClusterRing,
        _ now: MonotonicTime,
        _ work: inout Work
    ) {
        let letters = work.mail.letters(from: own, held, work.census, now: now)
        let farewells = work.farewells.letters(from: own, held, now: now)
        guard !letters.isEmpty || !farewells.isEmpty else { return }
        var parcels: [(to: NodeID, message: PeerMessage)] = []
        for letter in letters { parcels.append((letter.to.node, .ring(letter))) }
        for farewell in farewells { parcels.append((farewell.to.node, .ringFarewell(farewell))) }
        node.send(parcels)
    }

    /// What is not for this replica, or from no member, is as good as lost: it comes again if it
    /// matters.
    func read(_ letter: RingLetter, _ work: inout Work) throws -> Step? {
        guard letter.to == work.own, work.census.note(letter.report, of: letter.from) else {
            return nil
        }
        work.mail.note(letter)
        let held = node.keys.ring
        let isOlderCopy = letter.heard.generation > held.generation
        guard isOlderCopy || letter.handover != nil else { return nil }
        let next = try changeSettled(&work) { ring throws(KeyError) in
            var next = ring
            if let handover = letter.handover { next = try next.taking(handover) }
            // Its next report has to count.
            if isOlderCopy { next = next.surpassing(letter.heard.generation) }
            return next
        }
        guard !next.holdsTheKeys(of: held) else { return nil }
        // Whoever waited for a key may find that it opens now.
        node.keysMayOpen()
        return .epochsTaken
    }

    // MARK: Nodes that leave

    /// Has nodes that were removed destroy their rings, once no partition has them any more, and notes
    /// when they say that they did.
    func askToLeave(_ removed: [NodeID], _ now: MonotonicTime, _ work: inout Work) {
        work.farewells.keep(removed)
        for gone in work.farewells.takeDone(now) {
            node.noteErased(gone) { [inbox] in inbox.put(.noted(gone, $0)) }
        }
        guard work.farewells.wantsMembers(now) else { return }
        node.askMembers { [inbox] in inbox.put(.membersTold($0)) }
    }

    func release(_ isKnown: Bool, _ work: inout Work) throws {
        // What a partition still needs of it would be lost with its rings.
        try work.farewells.release { try isKnown && !node.isMember($0) }
    }

    func read(_ farewell: RingFarewell, _ work: inout Work) throws -> Step? {
        // Which of a node's replicas is meant does not matter: none of them comes back.
        guard farewell.to.node == node.shared.node,
            farewell.clusterID == node.keys.ring.clusterID
        else { return nil }
        guard !farewell.isDone else {
            work.farewells.finish(farewell.from.node)
            return nil
        }
        let isFirst = !work.isDestroyed
        if isFirst { try ring.destroy() }
        work.isDestroyed = true
        let answer = RingFarewell(
            farewell.clusterID,
            from: farewell.to,
            to: farewell.from,
            isDone: true
        )
        node.send([(answer.to.node, .ringFarewell(answer))])
        return isFirst ? .ringsDestroyed : nil
    }
}

/// Nodes that were removed and may still open what was erased, and how far each is with leaving.
struct RingFarewells: Sendable {
    private enum State: Sendable {
        /// Some partition may need it.
        case needed
        case asked(at: MonotonicTime?, again: UInt64)
        /// It said so, and that is to be noted then.
        case done(noteAt: MonotonicTime)
        case beingNoted
    }

    /// Whoever does not answer is most likely switched off: it is asked ever less often.
    private static var pauseMax: UInt64 { 60_000_000_000 }

    private var states: [NodeID: State] = [:]
    private var membersAskedAt: MonotonicTime?
    private var isAsking = false

    /// When there is something to do.
    private(set) var due: MonotonicTime?

    /// These are all of them.
    mutating func keep(_ removed: [NodeID]) {
        states = states.filter { removed.contains($0.key) }
        for node in removed where states[node] == nil { states[node] = .needed }
        if states.isEmpty { due = nil }
    }

    /// Whether somebody has to find out if they are still needed.
    mutating func wantsMembers(_ now: MonotonicTime) -> Bool {
        let isWanted = states.values.contains { if case .needed = $0 { true } else { false } }
        guard isWanted, !isAsking else { return false }
        if let last = membersAskedAt, now < last.adding(nanoseconds: RingMail.repeatAfter) {
            return false
        }
        membersAskedAt = now
        isAsking = true
        return true
    }

    mutating func release(_ isFree: (NodeID) throws -> Bool) rethrows {
        isAsking = false
        for (node, state) in states {
            guard case .needed = state, try isFree(node) else { continue }
            states[node] = .asked(at: nil, again: RingMail.repeatAfter)
        }
    }

    mutating func finish(_ node: NodeID) {
        if case .asked? = states[node] { states[node] = .done(noteAt: .zero) }
    }

    mutating func takeDone(_ now: MonotonicTime) -> [NodeID] {
        let done = states.keys.sorted().filter { node in
            guard case .done(let time)? = states[node] else { return false }
            return time <= now
        }
        for node in done { states[node] = .beingNoted }
        return done
    }

    /// It could not be noted.
    mutating func takeBack(_ node: NodeID, _ now: MonotonicTime) {
        if case .beingNoted? = states[node] {
            states[node] = .done(noteAt: now.adding(nanoseconds: RingMail.repeatAfter))
        }
    }

    /// What is to be sent now.
    mutating func letters(
        from own: ReplicaID,
        _ ring: ClusterRing,
        now: MonotonicTime
    ) -> [RingFarewell] {
        due = nil
        var letters: [RingFarewell] = []
        for node in states.keys.sorted() {
            switch states[node] {
            case .needed?:
                if !isAsking {
                    due = min(
                        due ?? .distantFuture,
                        (membersAskedAt ?? .zero).adding(nanoseconds: RingMail.repeatAfter)
                    )
                }
            case .asked(let last, var again)?:
                if last == nil || now >= last!.adding(nanoseconds: again) {
                    letters.append(
                        RingFarewell(
                            ring.clusterID,
                            from: own,
                            to: ReplicaID(of: node),
                            isDone: false
                        )
                    )
                    if last != nil { again = min(again * 2, Self.pauseMax) }
                    states[node] = .asked(at: now, again: again)
                    due = min(due ?? .distantFuture, now.adding(nanoseconds: again))
                } else {
                    due = min(due ?? .distantFuture, last!.adding(nanoseconds: again))
                }
            case .done(let time)?: due = min(due ?? .distantFuture, time)
            case .beingNoted?, nil: break
            }
        }
        return letters
    }
}
