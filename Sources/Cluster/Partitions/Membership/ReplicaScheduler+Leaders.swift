import Homeserver
import Primitives
import Raft

/// What the scheduler has observed of its leaderships and its peers, for `LeaderPlanner`.
struct LeaderHistory: Sendable {
    /// One uninterrupted leadership of this node.
    struct Leadership: Sendable {
        var sinceTick: UInt64
        /// The commit index at the last check. A voter that has reached it is considered caught up.
        var committed: LogIndex
        /// The tick of the last transfer. It has failed, or else the leadership would have ended.
        var transferTick: UInt64?
    }

    var leaderships: [PartitionID: Leadership] = [:]
    /// The tick since which each peer has been able to take over leaderships.
    var candidateSince: [NodeID: UInt64] = [:]
    /// The control partition's voters, and the tick since which they are unchanged and can lead.
    var voters: [ReplicaID] = []
    var calmSinceTick: UInt64 = 0
}

/// Moves leaderships around broken links, into the partition's region and evenly over its voters.
///
/// A node that is unfit, short of disk space, draining or stopping gives up its leaderships by
/// itself. Such a node is never a target here, so those transfers are not undone.
extension ReplicaScheduler {
    /// A new leader keeps a partition for this long (3 s), so that it can first propose the
    /// membership change for which it may have received the partition.
    private static var tenureTicks: UInt64 { 30 }
    /// The pause after a failed transfer for region or balance (30 s). A transfer blocks writes
    /// until it times out.
    private static var transferCooldownTicks: UInt64 { 300 }
    /// A voter that has more entries than this to apply would keep clients waiting as the leader.
    static var unappliedEntriesMax: UInt64 { 1_000 }

    /// Starts the leadership transfers that are due. Call it once per `memberTicks`.
    mutating func moveLeaders(_ reading: ClockReading) {
        if let planner = leaderPlanner(reading) {
            let now = tick
            for (partition, node) in planner.transfers() {
                with(partition) { _ = $0.transferLeadership { $0 == node } }
                membership.leaders.leaderships[partition]?.transferTick = now
                touch(partition)
            }
        }
        for id in partitions {
            let committed: LogIndex? = isReady(id) ? with(id, { $0.raft.commitIndex }) : nil
            let known = membership.leaders.leaderships[id]
            membership.leaders.leaderships[id] = committed.map {
                LeaderHistory.Leadership(
                    sinceTick: known?.sinceTick ?? tick,
                    committed: $0,
                    transferTick: known?.transferTick
                )
            }
        }
    }

    /// Returns the planner's inputs, or `nil` if no transfer can be due.
    private mutating func leaderPlanner(_ reading: ClockReading) -> LeaderPlanner? {
        guard let ownID = peerTracker.own, !peerTracker.nodes.isEmpty else { return nil }
        let own = LeaderPlanner.Candidate(ownID, brokenLinks: unreached(by: ownID).count)
        let candidates = leaderCandidates(beside: own)
        let isCalm = checkCalm(ownID, candidates)
        let isBalancing =
            (topology.effectivePolicy != nil || isCalm)
            && reading.wallTime >= topology.balancingPausedUntil
        guard isBalancing || own.brokenLinks > 0, !peerTracker.isUnfit, !peerTracker.isStopping,
            !membership.leaders.leaderships.isEmpty
        else { return nil }
        let groups = partitions.compactMap { leaderGroup($0) }
        return LeaderPlanner(
            own: own,
            candidates: candidates,
            groups: groups,
            topology: topology,
            isBalancing: isBalancing
        )
    }

    /// Returns the peers that could lead at least as well as this node, and records since when.
    private mutating func leaderCandidates(
        beside own: LeaderPlanner.Candidate
    ) -> [LeaderPlanner.Candidate] {
        let earlier = membership.leaders.candidateSince
        membership.leaders.candidateSince = [:]
        var candidates: [LeaderPlanner.Candidate] = []
        for node in peerTracker.nodes {
            // An unfit node reports critical disk space.
            let left = peerTracker.spaces[node] ?? .critical
            let brokenLinks = unreached(by: node).count
            guard peerTracker.isStaying(node), reaches(node), !peerTracker.isImpaired(node),
                brokenLinks <= own.brokenLinks, left != .critical, left.rawValue <= space.rawValue,
                membership.clusterMembers?.contains(Membership.ClusterMember(id: node)) == true
            else { continue }
            let since = earlier[node] ?? tick
            membership.leaders.candidateSince[node] = since
            let isSteady = tick - since >= settings.steadyTicks
            candidates.append(.init(node, brokenLinks: brokenLinks, isSteady: isSteady))
        }
        return candidates
    }

    /// Returns whether the control partition's voters have been unchanged and able to lead for
    /// `balanceTicks`. Without a policy, all partitions have those voters.
    private mutating func checkCalm(
        _ own: NodeID,
        _ candidates: [LeaderPlanner.Candidate]
    ) -> Bool {
        let voters = with(.control) { $0.raft.configuration.voters } ?? []
        let canAllLead = voters.allSatisfy { voter in
            voter.node == own || candidates.contains { $0.id == voter.node }
        }
        if !canAllLead || voters != membership.leaders.voters {
            membership.leaders.voters = voters
            membership.leaders.calmSinceTick = tick
        }
        return tick - membership.leaders.calmSinceTick >= settings.balanceTicks
    }

    /// Returns the leadership of a partition, or `nil` if its leader is unknown.
    private mutating func leaderGroup(_ id: PartitionID) -> LeaderPlanner.Group? {
        let next = with(id) { $0.raft.transferee == .none ? $0.raft.leader : $0.raft.transferee }
        guard let leader = next, leader != ReplicaID.none else { return nil }
        var group = LeaderPlanner.Group(id, leader: leader.node)
        guard leader.node == peerTracker.own, let leadership = membership.leaders.leaderships[id],
            tick - leadership.sinceTick >= Self.tenureTicks,
            let status = with(id, { $0.raft.status() }), !status.configuration.isJoint
        else { return group }
        group.isCoolingDown =
            leadership.transferTick.map { tick - $0 < Self.transferCooldownTicks } ?? false
        for member in status.members
        where !member.isLearner && member.state == .replicate
            && member.match >= leadership.committed && member.id != leader
        {
            // A replica reports a closed timestamp only after it has applied the preceding entries.
            let reported = peerTracker.lastHeartbeats[member.id.node]?.first { $0.partition == id }
            guard let reported, reported.replica == member.id,
                reported.closed.index.raw + Self.unappliedEntriesMax >= leadership.committed.raw
            else { continue }
            group.successors.append(member.id.node)
        }
        return group
    }
}
