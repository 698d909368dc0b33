package import Homeserver
package import Primitives
import Raft

/// The status of the cluster as one node sees it, for administrators. It is available without a
/// quorum. Values that the node cannot know are `nil`, never zero.
package struct ClusterStatus: Hashable, Sendable {
    /// The status of one node.
    package struct Node: Hashable, Sendable {
        package var id: NodeID
        /// The ticks since the last two-way contact with the node, or `nil` if there has been none
        /// since this node started.
        package var silentTicks: UInt64?
        /// Whether the node's process is stopping or is known to have exited, and no new process
        /// has made contact since.
        package var hasEnded = false
        /// Whether the node's removal is committed. It may still be a voter, but no peer accepts it.
        package var isRemoved = false
        /// The number of partitions in which the node votes.
        package var votes = 0
        package var leads = 0
        /// The number of committed entries that the node is known to lack, or `nil` if it has not
        /// reported.
        package var behind: UInt64?
        /// The number of the node's replicas that are missing, out of service, or too far behind
        /// to take over a leadership.
        package var laggingReplicas = 0
        /// The disk space that the node reports.
        package var space = StorageSpace.enough
        /// The network round-trip time from this node, or `nil` for this node itself and for a node
        /// that it does not reach.
        package var roundTripMilliseconds: UInt32?
        /// The running nodes to which the node has a broken link.
        package var unreached: [NodeID] = []

        package init(id: NodeID, silentTicks: UInt64? = nil) {
            self.id = id
            self.silentTicks = silentTicks
        }
    }

    /// The voters of one partition.
    package struct Group: Hashable, Sendable {
        package var partition: PartitionID
        /// The voters' nodes. Node 0 stands for a voter whose replica is lost although its node is
        /// up.
        package var voters: [NodeID]
        /// The outgoing voters during joint consensus, otherwise empty.
        package var outgoing: [NodeID]
        /// Whether this node leads the partition, and has proposed a change that is not applied.
        package var isChangePending = false
        /// The highest commit index that any replica has reported.
        package var committed = LogIndex.zero
        /// The highest index that a member outside this node's region is known to have applied.
        package var appliedInOtherRegion = LogIndex.zero
        /// The node of the last known leader, which may be down.
        package var leader: NodeID?
        /// The nodes that have won an election, but know fewer committed entries than this node.
        /// They can still require the quorum of voters that this node knows to be replaced.
        package var leadersBehind: [NodeID] = []

        package init(_ partition: PartitionID, voters: [NodeID], outgoing: [NodeID] = []) {
            self.partition = partition
            self.voters = voters
            self.outgoing = outgoing
        }

        /// Returns how many more voters may fail. The result is negative if the quorum is lost.
        func failuresLeft(_ isUp: (NodeID) -> Bool) -> Int {
            [voters, outgoing].filter { !$0.isEmpty }
                .map { $0.count(where: isUp) - ($0.count / 2 + 1) }
                .min() ?? 0
        }
    }

    /// The node that produced this status.
    package var own: NodeID
    /// All nodes that hold a replica or are known peers, sorted by ID.
    package var nodes: [Node]
    package var groups: [Group]
    /// The number of partitions that this node has yet to receive from peers, and whose voters it
    /// therefore does not know.
    package var awaited = 0
    /// How far this node's clock is ahead of the median of all clocks, negative if it is behind.
    /// The accuracy is about one tick. It is 0 with fewer than three running nodes.
    package var clockSkewMilliseconds: Int64 = 0
    /// A node that is silent for this long is considered down. Nodes send five heartbeats a second.
    static var silentTicksMax: UInt64 { 20 }

    package init(own: NodeID, nodes: [Node], groups: [Group]) {
        self.own = own
        self.nodes = nodes
        self.groups = groups
    }

    package func isUp(_ node: NodeID) -> Bool {
        guard let seen = nodes.first(where: { $0.id == node }), !seen.hasEnded, !seen.isRemoved
        else { return false }
        return seen.silentTicks.map { $0 < Self.silentTicksMax } ?? false
    }

    /// A pair of running nodes that cannot reach each other, if there is one.
    package var brokenLink: (from: NodeID, to: NodeID)? {
        for node in nodes {
            if let other = node.unreached.first { return (node.id, other) }
        }
        return nil
    }

    /// The number of further node failures that the cluster tolerates in the worst case. It is
    /// negative if a partition has lost its quorum.
    package var failuresLeft: Int { groups.map { $0.failuresLeft(isUp) }.min() ?? 0 }

    /// Partitions that have no quorum.
    package var withoutQuorum: [PartitionID] { withoutQuorum { isUp($0) } }

    /// Returns the partitions that have a quorum now but would lose it if `node` stopped.
    package func losingQuorum(without node: NodeID) -> [PartitionID] {
        let lost = Set(withoutQuorum)
        return withoutQuorum { $0 != node && isUp($0) }.filter { !lost.contains($0) }
    }

    private func withoutQuorum(_ isUp: (NodeID) -> Bool) -> [PartitionID] {
        groups.filter { $0.failuresLeft(isUp) < 0 }.map(\.partition)
    }
}

extension ReplicaScheduler {
    /// Returns the cluster's status, or `nil` while this node has no replica and awaits none.
    package mutating func clusterStatus() -> ClusterStatus? {
        var own: NodeID?
        var nodes: [NodeID: ClusterStatus.Node] = [:]
        var groups: [ClusterStatus.Group] = []
        var behind: [NodeID: UInt64] = [:]
        var lagging: [NodeID: Int] = [:]
        func node(_ id: NodeID) -> ClusterStatus.Node {
            let silent = membership.lastContact[id].map { tick - $0 }
            return nodes[id] ?? ClusterStatus.Node(id: id, silentTicks: silent)
        }
        for id in partitions {
            let found = with(id) { replica in
                (
                    replica.raft.id, replica.raft.configuration, replica.raft.leader,
                    replica.raft.commitIndex, replica.applied
                )
            }
            guard let (here, members, leader, commit, applied) = found else { continue }
            own = here.node
            for member in members.members {
                nodes[member.node] = node(member.node)
                if members.isVoter(member) { nodes[member.node]?.votes += 1 }
                if member == leader { nodes[member.node]?.leads += 1 }
            }
            for (other, replicas) in peerTracker.lastHeartbeats {
                let heartbeat = replicas.first { $0.partition == id && $0.state != .gone }
                guard let heartbeat else { continue }
                behind[other, default: 0] += commit.raw - min(commit.raw, heartbeat.commit.raw)
            }
            /// Returns the voter's node, or node 0 if the replica is lost. A node that lost its
            /// disk is up, but its former replica does not count.
            func voter(_ voter: ReplicaID) -> NodeID {
                guard voter.node != here.node else { return voter == here ? voter.node : NodeID(0) }
                let next = membership.requestedReplicas[voter.node]?.first { $0.partition == id }
                guard next.map({ $0.id <= voter }) ?? true else { return NodeID(0) }
                let heartbeats = peerTracker.lastHeartbeats[voter.node]
                let isThere =
                    heartbeats?.contains { $0.replica == voter && $0.state != .gone } ?? true
                return isThere ? voter.node : NodeID(0)
            }
            var group = ClusterStatus.Group(
                id,
                voters: members.voters.map(voter),
                outgoing: members.outgoingVoters.map(voter)
            )
            let reportedCommits = peerTracker.lastHeartbeats.values.compactMap { heartbeats in
                heartbeats.first { $0.partition == id }?.commit
            }
            group.committed = reportedCommits.reduce(commit, max)
            let region = topology.member(here.node)?.region
            group.appliedInOtherRegion =
                topology.members.filter { $0.region != region }
                .compactMap { peerTracker.lastHeartbeats[$0.id]?.first { $0.partition == id } }
                .filter { $0.state != .gone }.map(\.closed.index).max() ?? .zero
            group.leader = leader == .none ? nil : leader.node
            group.leadersBehind = peerTracker.nodes.filter { peer in
                peerTracker.lastHeartbeats[peer]?.contains {
                    $0.partition == id && $0.state == .newLeader && $0.commit < commit
                } == true
            }
            group.isChangePending = with(id) { $0.raft.isChangePending } ?? false
            groups.append(group)
            func isCurrent(_ applied: LogIndex) -> Bool {
                applied.raw + Self.unappliedEntriesMax >= group.committed.raw
            }
            if !isCurrent(applied) { lagging[here.node, default: 0] += 1 }
            for peer in peerTracker.nodes {
                let heartbeat = peerTracker.lastHeartbeats[peer]?.first {
                    $0.partition == id && $0.state != .gone
                }
                if heartbeat.map({ isCurrent($0.closed.index) }) != true {
                    lagging[peer, default: 0] += 1
                }
            }
        }
        guard let own = own ?? membership.awaited.values.first?.replica.node else { return nil }
        for peer in membership.peers { nodes[peer] = node(peer) }
        for (id, records) in behind { nodes[id]?.behind = records }
        for (id, count) in lagging { nodes[id]?.laggingReplicas = count }
        for (id, space) in peerTracker.spaces { nodes[id]?.space = space }
        for id in peerTracker.ended.union(peerTracker.stopping) { nodes[id]?.hasEnded = true }
        for grant in peerTracker.support?.received ?? [] where reaches(grant.by) {
            let milliseconds = (grant.roundTripNanoseconds + 500_000) / 1_000_000
            nodes[grant.by]?.roundTripMilliseconds = UInt32(clamping: milliseconds)
            nodes[grant.by]?.unreached = unreached(by: grant.by)
        }
        var this = node(own)
        this.unreached = unreached(by: own)
        this.silentTicks = 0
        this.laggingReplicas += membership.awaited.count
        this.space = space
        nodes[own] = this
        // `membership.removed` can be a second old.
        let removed = try? with(.control) { try $0.clusterMembers().removed }
        for id in removed ?? membership.removed { nodes[id]?.isRemoved = true }
        var status = ClusterStatus(
            own: own,
            nodes: nodes.values.sorted { $0.id < $1.id },
            groups: groups
        )
        status.awaited = membership.awaited.count
        status.clockSkewMilliseconds = peerTracker.clockSkewMilliseconds
        return status
    }
}
