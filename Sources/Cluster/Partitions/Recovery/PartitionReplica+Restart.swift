import Homeserver
import MessageLog
import Primitives
import Projections
import Raft

/// A restart of a partition's Raft group that the local replica has not applied yet.
struct PendingRestart: Hashable, Sendable {
    /// The number of the recovery.
    var number: UInt64
    var group: SurvivingGroup
}

/// Restarts a Raft group whose quorum was lost with a region.
///
/// Until a replica applies the restart entry, Raft treats all surviving replicas as voters and needs
/// all of them. The most advanced log therefore wins an ordinary election.
extension PartitionReplica {
    /// Whether the replica must not accept writes, because its group is not restarted yet or has
    /// fewer than three voters since the restart.
    var awaitsRecovery: Bool {
        isRecovering
            && (restart != nil || raft.configuration.voters.count < Topology.failureDomainsMin)
    }

    /// Discards everything that may refer to entries that only the fenced `nodes` have.
    mutating func fence(_ nodes: Set<NodeID>) throws {
        if nodes.contains(raft.leader.node) { raft.leaderResigned() }
        // A target may have lost messages that it had confirmed, and would reject their successors.
        if hasOutbox { try loadOutbox() }
        closed.received = .none
        freshness.forgetLeaders()
        catchUpTarget = min(catchUpTarget, raft.commitIndex)
        if installation != nil, installation?.accepted == nil {
            (installation, mayLoadAbandonedSnapshot) = (nil, true)
        }
    }

    /// Returns the report about this replica, or nil while a part of its log is unreadable or a long
    /// replay is running.
    func survivingGroup(without rejected: [NodeID]) -> SurvivingGroup? {
        guard applied.raw + ReplicaScheduler.unappliedEntriesMax >= raft.commitIndex.raw,
            installation?.accepted == nil
        else { return nil }
        // Any of the changes that are not applied here may be in effect elsewhere.
        var members = raft.reader.configuration
        var voterSets = [members.voters, members.outgoingVoters]
        var index = applied
        while index < raft.last.index {
            let entries = raft.entries(after: index)
            guard let last = entries.last else { return nil }
            for entry in entries where entry.kind == .change || entry.kind == .changeV2 {
                members = (try? members.applying(ConfigurationChange(entry))) ?? members
                voterSets.append(members.voters)
            }
            index = last.index
        }
        return SurvivingGroup(
            id,
            replicas: [raft.id],
            term: raft.last.term,
            index: raft.last.index,
            commits: [raft.commitIndex],
            lacksQuorum: voterSets.contains { voters in
                !voters.isEmpty && 2 * voters.count { rejected.contains($0.node) } >= voters.count
            }
        )
    }

    /// Begins or abandons the restart of the group, as `row` requires.
    mutating func follow(_ row: RegionRecoveryRow) throws {
        isRecovering = row.phase < .reconciling && row.partitions.contains(id)
        var next: PendingRestart?
        if isRecovering, row.phase == .restarting, let group = row.group(id),
            group.replicas.contains(raft.id),
            try decider.rows.restarts().last?.number ?? 0 < row.number
        {
            next = PendingRestart(number: row.number, group: group)
        }
        guard next != restart else { return }
        restart = next
        raft.stepDown()
        adopt(raft.reader.configuration)
    }

    /// Activates the members that the applied entries define, unless a restart overrides them.
    ///
    /// - Parameter number: The number of a restart that those entries include.
    mutating func adopt(_ members: VoterConfiguration, restarted number: UInt64? = nil) {
        if let number, number >= restart?.number ?? 0 { restart = nil }
        raft.reader.configuration = members
        guard let group = restart?.group else { return raft.adopt(members) }
        raft.beginRestart(
            among: group.replicas,
            from: EntryID(term: group.term, index: group.index)
        )
    }

    /// Proposes the restart entry if this replica leads a restart and has applied its whole log.
    ///
    /// The entry names three voters at once, which is safe because all survivors must store it.
    mutating func proposeRestart(
        preferring preferred: [NodeID],
        keyIDsBelow: UInt64,
        _ reading: ClockReading
    ) throws {
        guard let restart, raft.isLeader, visible == raft.last.index,
            let row = try decider.rows.group
        else { return }
        let others = restart.group.replicas.filter { $0 != raft.id }
        let ranked =
            [raft.id] + others.filter { preferred.contains($0.node) }
            + others.filter { !preferred.contains($0.node) }
        var group = try ReplicaGroup(decoding: row.group)
        group.members = VoterConfiguration(
            voters: Array(ranked.prefix(Topology.failureDomainsMin)),
            learners: Array(ranked.dropFirst(Topology.failureDomainsMin))
        )
        // An earlier attempt may have reused indexes without reaching its restart entry.
        let previous = try decider.rows.restarts().last?.index ?? .zero
        let cut = restart.group.commits.filter { $0 >= previous }.min() ?? previous
        var begun = TimelineBegun(
            group,
            outboxAbove: numbersFloor(at: visible.next),
            keysAbove: keyIDsBelow
        )
        begun.restart = TimelineBegun.Restart(number: restart.number, cut: min(cut, visible))
        let stamp = clock.next(now: reading.wallTime)
        raft.proposeRestart(
            EntryEnvelope.encode(kind: .timelineStarted, clock: stamp, body: begun.encoded)
        )
        // Decisions must wait for the rows of the entry, which discards the spare keys.
        try discardSpeculativeState()
    }
}
