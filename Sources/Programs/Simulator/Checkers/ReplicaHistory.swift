import MessageLog
import Partitions
import Primitives
import Projections
import Raft

/// A checker that compares everything the replicas of one partition do with the safety properties
/// of Raft. It observes only their messages, disks and state.
struct ReplicaHistory {
    let partition: PartitionID
    private var leaders: [Term: ReplicaID] = [:]
    /// The committed entries in index order, as stored by the first replica that applied each of
    /// them.
    private(set) var committed: [EntryFingerprint] = []
    /// The membership configurations, each with the index of the committed entry that introduced
    /// it.
    private var groups: [(since: LogIndex, members: VoterConfiguration)] = []
    /// The digest of all rows, keyed by the row layout and the applied index.
    private var rows: [RowLayout: [LogIndex: UInt64]] = [:]
    /// The last hard state of each replica. Replicas with lost disks remain here, because their IDs
    /// must never be reused.
    private var votes: [ReplicaID: LogHardState] = [:]
    /// The leader of the highest term that has had one.
    private(set) var leader: (replica: ReplicaID, term: Term)?
    private(set) var leaderChanges = 0
    /// The highest commit index that any leader has announced.
    private var announced = LogIndex.zero
    private var closed = ClosedTimestampChecker()
    /// The last disk that lost data, as it was before the loss. Its acknowledgements may still be
    /// in flight, and the leader will count them.
    private var lost: DurableLog?
    /// Whether the group has lost its quorum with a region, and no restart entry is committed yet.
    private(set) var isRestarting = false
    /// The last surviving index of each restart.
    private(set) var cuts: [LogIndex] = []
    /// The committed entries that no survivor of a lost region had applied.
    private(set) var abandoned: [EntryFingerprint] = []
    /// The replicas of lost regions.
    private(set) var fenced: Set<ReplicaID> = []

    init(_ partition: PartitionID) { self.partition = partition }

    /// The highest index that any replica has applied.
    var lastCommitted: LogIndex { LogIndex(UInt64(committed.count)) }

    /// The timestamp of the last committed entry that has its own timestamp.
    var lastClock: HybridTimestamp { committed.last { $0.clock != nil }?.clock ?? .zero }

    /// The latest committed configuration.
    var members: VoterConfiguration { groups.last?.members ?? VoterConfiguration() }

    /// Returns the configurations that committed entries after `index` have introduced.
    func members(after index: LogIndex) -> [VoterConfiguration] {
        groups.filter { $0.since > index }.map(\.members)
    }

    /// The index of the entry that introduced `members`.
    var membersSince: LogIndex { groups.last?.since ?? .zero }

    /// Returns the configurations whose majority may have committed an entry.
    ///
    /// A membership change takes effect when the leader applies it, which may be after later
    /// entries were committed together with it.
    private func deciding(on index: LogIndex) -> [VoterConfiguration] {
        let latest = groups.suffix(2).map(\.members)
        return latest.count == 2 && groups.last?.since == index ? [latest[0]] : latest
    }

    /// Returns whether the selected replicas could have committed the latest entries.
    func couldCommit(among isSelected: (ReplicaID) -> Bool) -> Bool {
        groups.suffix(2).contains { $0.members.isMajority(isSelected) }
    }

    /// Forgets the entries after `end`, and everything else that only lost machines know.
    mutating func beginRestart(after end: LogIndex, survivors: [Int]) {
        isRestarting = true
        cuts.append(end)
        fenced.formUnion(votes.keys.filter { !survivors.contains($0.machine) })
        abandoned += committed.dropFirst(Int(end.raw))
        committed.removeSubrange(Int(end.raw)...)
        groups.removeAll { $0.since > end }
        rows = rows.mapValues { $0.filter { $0.key <= end } }
        leaders = leaders.filter { survivors.contains($0.value.machine) }
        // The survivors report their closed timestamps again.
        (leader, announced, closed) = (nil, end, ClosedTimestampChecker())
    }

    // MARK: What nodes say

    /// Records a message that only a leader sends, and checks that the term has no other leader.
    mutating func observe(leader replica: ReplicaID, in term: Term) throws(Violation) {
        if let known = leaders[term] {
            guard known == replica else {
                throw Violation(
                    "each term has at most one leader",
                    "replicas \(known) and \(replica) of \(partition) both lead in term \(term)"
                )
            }
            return
        }
        leaders[term] = replica
        guard term > leader?.term ?? .zero else { return }
        if let leader, leader.replica != replica { leaderChanges += 1 }
        leader = (replica, term)
    }

    /// Checks a commit index announced by a leader.
    ///
    /// A leader may count replicas only for entries of its own term. Entries of earlier terms can
    /// be overwritten even if a majority stores them (Raft paper, section 5.4.2).
    mutating func observe(
        committed index: LogIndex,
        in term: Term,
        _ disks: [DurableLog]
    ) throws(Violation) {
        guard index > max(announced, lastCommitted) else { return }
        announced = index
        guard disks.contains(where: { $0[index]?.term == term }) else {
            throw Violation(
                "a leader commits only through an entry of its own term",
                "the leader of \(partition) in term \(term) committed entry \(index) of term "
                    + "\(disks.lazy.compactMap { $0[index]?.term }.first ?? .zero)"
            )
        }
    }

    /// Checks that an outgoing vote or acknowledgement is backed by durable state.
    func justify(_ message: Message, by durable: DurableLog) throws(Violation) {
        let stored = durable.hardState
        guard !message.rejects else { return }
        if let loss = durable.loss {
            guard message.kind != .voteResponse && message.kind != .appendResponse else {
                throw Violation(
                    "a replica that lost data neither votes nor acknowledges",
                    "\(message.from) of \(partition) sent \(message.kind) to \(message.to) in "
                        + "term \(message.term) after losing acknowledged state (\(loss))"
                )
            }
        }
        switch message.kind {
        case .voteResponse:
            guard
                stored.term > message.term
                    || stored.term == message.term && stored.vote == message.to
            else {
                throw Violation(
                    "votes and acknowledgements are durable before they are sent",
                    "\(message.from) of \(partition) voted for \(message.to) in term "
                        + "\(message.term), but its stored vote is \(stored.vote) "
                        + "in term \(stored.term)"
                )
            }
        case .appendResponse where message.term == stored.term:
            guard message.index <= durable.last else {
                throw Violation(
                    "votes and acknowledgements are durable before they are sent",
                    "\(message.from) of \(partition) acknowledged \(message.index), but its "
                        + "durable log ends at \(durable.last)"
                )
            }
        default: break
        }
    }

    /// Checks a closed timestamp reported by a node.
    mutating func observe(_ closed: ClosedTimestamp, of node: NodeID) throws(Violation) {
        var witness = self.closed
        try witness.observe(closed, of: node, self)
        self.closed = witness
    }

    // MARK: What disks hold

    /// Records the contents of a disk that is about to lose data.
    mutating func expectLoss(of disk: DurableLog) { lost = disk }

    /// Checks a hard state that has become durable. The term and the vote must never regress, even
    /// across a crash.
    mutating func store(_ now: LogHardState) throws(Violation) {
        guard now.replica != .none else { return }
        if let before = votes[now.replica] {
            guard now.term >= before.term else {
                throw Violation(
                    "the stored term never decreases",
                    "\(now.replica) of \(partition) went from term \(before.term) to \(now.term)"
                )
            }
            guard now.term > before.term || before.vote == .none || now.vote == before.vote else {
                throw Violation(
                    "a replica votes at most once per term",
                    "\(now.replica) of \(partition) voted for \(before.vote) and \(now.vote) in "
                        + "term \(now.term)"
                )
            }
        }
        votes[now.replica] = now
    }

    // MARK: What nodes apply

    /// Checks the entries that a node has applied since the previous call: those after `before`, up
    /// to and including `index`.
    mutating func apply(
        from before: LogIndex,
        to index: LogIndex,
        rows digest: UInt64,
        in layout: RowLayout,
        at node: NodeID,
        _ disks: [DurableLog],
        own: Int
    ) throws(Violation) {
        guard index <= disks[own].last else {
            throw Violation(
                "applied entries are durable locally",
                "node \(node) applied \(index) of \(partition), but its durable log ends at "
                    + "\(disks[own].last)"
            )
        }
        var next = before.next
        while next <= index {
            defer { next = next.next }
            // Other nodes applied the trimmed entries long ago.
            guard let seal = disks[own][next] else { continue }
            if next <= lastCommitted {
                guard committed[Int(next.raw) - 1] == seal else {
                    throw Violation(
                        "all replicas have the same entry at each index",
                        "node \(node) applied a different entry at index \(next) of \(partition)"
                    )
                }
                continue
            }
            guard next == lastCommitted.next else {
                throw Violation(
                    "no entry is skipped",
                    "node \(node) applied \(next) of \(partition), but no node has applied "
                        + "\(lastCommitted.next)"
                )
            }
            if let group = disks[own].groups.first(where: { $0.since == next }) {
                // An even number of voters tolerates no more failures than the odd number below it.
                // But only two replicas may remain after a removal or the loss of a region.
                // The other partitions can miss the time in which the control partition had three.
                let mayHaveTwo = members.voters.count > 1 || partition != .control
                let few = !fenced.isEmpty ? [2] : mayHaveTwo ? [1, 2] : [1]
                guard (few + [3, 5]).contains(group.members.voters.count) else {
                    throw Violation(
                        "a partition has 1, 3 or 5 voters, or 2 after it has lost one",
                        "entry \(next) of \(partition) sets the members to \(group.members)"
                    )
                }
                groups.append(group)
            }
            let holders = (disks + (lost.map { [$0] } ?? [])).filter { $0[next] == seal }
                .map(\.replica)
            // The restart entry commits the entries before it, and needs all survivors.
            let isDurable =
                seal.isRestart
                ? members.members.allSatisfy {
                    holders.contains($0) || fenced.contains($0) || $0 == lost?.replica
                }
                : isRestarting || deciding(on: next).contains { $0.isMajority(holders.contains) }
            if seal.isRestart { isRestarting = false }
            guard isDurable else {
                throw Violation(
                    "committed entries are durable on a majority",
                    "node \(node) applied \(next) of \(partition), stored only by \(holders); the "
                        + "members are \(members)"
                )
            }
            try closed.check(seal, at: next, of: partition)
            committed.append(seal)
        }
        if let known = rows[layout, default: [:]].updateValue(digest, forKey: index),
            known != digest
        {
            throw Violation(
                "replicas have identical state at the same index",
                "the rows of \(partition) at \(index) differ on node \(node)"
            )
        }
    }
}

extension VoterConfiguration {
    /// Returns whether the selected replicas form a majority. A joint configuration requires a
    /// majority of both halves.
    func isMajority(_ isAmong: (ReplicaID) -> Bool) -> Bool {
        JointQuorum(incoming: voters, outgoing: outgoingVoters).outcome(isAmong) == .won
    }
}
