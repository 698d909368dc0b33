package import Homeserver
package import Primitives
import Raft

/// The cluster as one node sees it, for whoever runs it: also without a quorum. What this node cannot know
/// is nil, never zero.
package struct ClusterPicture: Hashable, Sendable {
    package struct Node: Hashable, Sendable {
        package var id: NodeID
        /// Since it and this node last heard each other, in ticks; nil where they did not since this one started.
        package var silentTicks: UInt64?
        /// Its machine said that its process has ended, and no other has spoken since.
        package var hasEnded = false
        /// Partitions that it votes in.
        package var votes = 0
        package var leads = 0
        /// Committed records that it is known to lack; nil where it does not say.
        package var behind: UInt64?
        /// What its disk has room for, as it says.
        package var space = StorageSpace.enough

        package init(id: NodeID, silentTicks: UInt64? = nil) {
            self.id = id
            self.silentTicks = silentTicks
        }
    }

    /// Who decides a partition.
    package struct Group: Hashable, Sendable {
        package var partition: PartitionID
        /// 0 for one whose replica is gone while its node is there.
        package var voters: [NodeID]
        /// The old voters while these take their place, else none.
        package var outgoing: [NodeID]
        /// The last record that is committed, as far as anybody said.
        package var committed = LogIndex.zero

        package init(_ partition: PartitionID, voters: [NodeID], outgoing: [NodeID] = []) {
            self.partition = partition
            self.voters = voters
            self.outgoing = outgoing
        }

        /// How many more of them may fail; below zero where a quorum is lost.
        func failuresLeft(_ isUp: (NodeID) -> Bool) -> Int {
            [voters, outgoing].filter { !$0.isEmpty }
                .map { $0.count(where: isUp) - ($0.count / 2 + 1) }
                .min() ?? 0
        }
    }

    /// Whose view it is.
    package var own: NodeID
    /// All that hold a partition or were heard, in order.
    package var nodes: [Node]
    package var groups: [Group]
    /// Partitions that this node is to get from others: it cannot say who decides them.
    package var awaited = 0
    /// Whoever is silent for longer is taken to be down: nodes speak five times a second.
    static var silentTicksMax: UInt64 { 20 }

    package init(own: NodeID, nodes: [Node], groups: [Group]) {
        self.own = own
        self.nodes = nodes
        self.groups = groups
    }

    package func isUp(_ node: NodeID) -> Bool {
        guard let seen = nodes.first(where: { $0.id == node }), !seen.hasEnded else { return false }
        return seen.silentTicks.map { $0 < Self.silentTicksMax } ?? false
    }

    /// How many more nodes may fail, whichever they are; below zero where something has lost its quorum.
    package var failuresLeft: Int { groups.map { $0.failuresLeft(isUp) }.min() ?? 0 }

    /// Partitions that have no quorum.
    package var withoutQuorum: [PartitionID] { withoutQuorum { isUp($0) } }

    /// Partitions that would lose their quorum if this node stopped, beside those that have none.
    package func losingQuorum(without node: NodeID) -> [PartitionID] {
        let lost = Set(withoutQuorum)
        return withoutQuorum { $0 != node && isUp($0) }.filter { !lost.contains($0) }
    }

    private func withoutQuorum(_ isUp: (NodeID) -> Bool) -> [PartitionID] {
        groups.filter { $0.failuresLeft(isUp) < 0 }.map(\.partition)
    }
}

extension HostTurn {
    /// Nil while this node holds nothing and knows of nobody.
    package mutating func clusterPicture() -> ClusterPicture? {
        var own: NodeID?
        var nodes: [NodeID: ClusterPicture.Node] = [:]
        var groups: [ClusterPicture.Group] = []
        var behind: [NodeID: UInt64] = [:]
        func node(_ id: NodeID) -> ClusterPicture.Node {
            let silent = membership.heard[id].map { tick - $0 }
            return nodes[id] ?? ClusterPicture.Node(id: id, silentTicks: silent)
        }
        for id in partitions {
            let found = with(id) { replica in
                (
                    replica.raft.id, replica.raft.configuration, replica.raft.leader,
                    replica.raft.commitIndex
                )
            }
            guard let (here, members, leader, commit) = found else { continue }
            own = here.node
            for member in members.members {
                nodes[member.node] = node(member.node)
                if members.isVoter(member) { nodes[member.node]?.votes += 1 }
                if member == leader { nodes[member.node]?.leads += 1 }
            }
            for (other, replicas) in watch.lastPulses {
                let pulse = replicas.first { $0.partition == id && $0.standing != .gone }
                guard let pulse else { continue }
                behind[other, default: 0] += commit.raw - min(commit.raw, pulse.commit.raw)
            }
            /// Whoever lost its disk is up, and the replica that voted there is not: it counts for nobody.
            func voter(_ voter: ReplicaID) -> NodeID {
                guard voter.node != here.node else { return voter == here ? voter.node : NodeID(0) }
                let next = membership.asking[voter.node]?.first { $0.partition == id }
                guard next.map({ $0.id <= voter }) ?? true else { return NodeID(0) }
                let pulses = watch.lastPulses[voter.node]
                let isThere =
                    pulses?.contains { $0.replica == voter && $0.standing != .gone } ?? true
                return isThere ? voter.node : NodeID(0)
            }
            var group = ClusterPicture.Group(
                id,
                voters: members.voters.map(voter),
                outgoing: members.outgoingVoters.map(voter)
            )
            let said = watch.lastPulses.values.compactMap { pulses in
                pulses.first { $0.partition == id }?.commit
            }
            group.committed = said.reduce(commit, max)
            groups.append(group)
        }
        guard let own = own ?? membership.awaited.values.first?.replica.node else { return nil }
        for peer in membership.peers { nodes[peer] = node(peer) }
        for (id, records) in behind { nodes[id]?.behind = records }
        for (id, space) in watch.spaces { nodes[id]?.space = space }
        for id in watch.ended { nodes[id]?.hasEnded = true }
        var this = node(own)
        this.silentTicks = 0
        this.space = space
        nodes[own] = this
        var picture = ClusterPicture(
            own: own,
            nodes: nodes.values.sorted { $0.id < $1.id },
            groups: groups
        )
        picture.awaited = membership.awaited.count
        return picture
    }
}
