import Partitions
import Primitives
import Raft
import Testing

/// A random simulation of replica placement without Raft: nodes join, fail, lose their disks and
/// leave, and committed changes take effect at once. Failures that would cost a majority by
/// themselves are skipped, so any loss of quorum is caused by a membership change.
struct PlacementHistory {
    struct Node {
        var generation: UInt32 = 0
        var isUp = true
        var isDraining = false
        /// The number of events since the node went down.
        var silence = 0
    }

    /// One partition's membership. The second partition copies the voters of the first.
    struct Group {
        var members = VoterConfiguration(voters: [ReplicaID(1)])
        var leader = ReplicaID(1)
        var caughtUp: Set<ReplicaID> = [ReplicaID(1)]
    }

    private static let downAfter = 12

    private let seed: UInt64
    private var generator: SeededGenerator
    private var nodes: [UInt32: Node] = [1: Node()]
    private var nextNode: UInt32 = 2
    private var groups = [Group(), Group()]

    init(seed: UInt64) {
        self.seed = seed
        generator = SeededGenerator(seed: seed)
    }

    mutating func run(events: Int) throws {
        for _ in 0..<events {
            applyRandomEvent()
            for id in nodes.keys where !nodes[id]!.isUp { nodes[id]!.silence += 1 }
            for index in groups.indices { try lead(index) }
        }
    }

    /// Brings all nodes up, lets placement converge and checks the result.
    mutating func settle() throws {
        for id in nodes.keys {
            nodes[id]!.isUp = true
            nodes[id]!.silence = 0
        }
        for _ in 0..<200 { for index in groups.indices { try lead(index) } }
        let staying = nodes.values.count { !$0.isDraining }
        let voters = groups[0].members.voters
        try #require(!groups[0].members.isJoint, "seed \(seed)")
        try #require([1, 3, 5].contains(voters.count) || nodes.count == 2, "seed \(seed)")
        if staying >= 3 {
            try #require(voters.count == Placement.voterCount(of: staying), "seed \(seed)")
            try #require(!voters.contains { nodes[$0.node.raw]!.isDraining }, "seed \(seed)")
        }
        try #require(groups[0].members == groups[1].members, "seed \(seed)")
        let all = nodes.map { ReplicaID(of: NodeID($0.key), generation: $0.value.generation) }
        try #require(groups[0].members.members == all.sorted(), "seed \(seed)")
    }

    // MARK: Events

    private mutating func applyRandomEvent() {
        let ids = nodes.keys.sorted()
        let id = ids[Int(generator.next() % UInt64(ids.count))]
        var node = nodes[id]!
        switch generator.next() % 12 {
        case 0 where nodes.count < 8:
            nodes[nextNode] = Node()
            nextNode += 1
            return
        case 1...3:
            node.isUp = false
            node.silence = 0
        case 4, 5: node.isUp = true
        case 6:
            // The node loses its disk and returns with a new replica generation.
            node.generation += 1
            node.isUp = true
        case 7 where ids.count(where: { !nodes[$0]!.isDraining }) > 1: node.isDraining = true
        case 8: node.isDraining = false
        case 9 where ids.count(where: { !nodes[$0]!.isDraining && $0 != id }) > 0:
            // The node is removed and no longer counts towards any quorum.
            nodes[id] = nil
            if !isServing { nodes[id] = node }
            return
        default: return
        }
        let before = nodes[id]!
        nodes[id] = node
        if !isServing { nodes[id] = before }
    }

    /// Whether a majority of every partition's voters is up.
    private var isServing: Bool { groups.allSatisfy { hasMajority($0) } }

    private func hasMajority(_ group: Group, without lost: ReplicaID = .none) -> Bool {
        [group.members.voters, group.members.outgoingVoters].allSatisfy { half in
            half.isEmpty || half.count { isUp($0) && $0 != lost } > half.count / 2
        }
    }

    private func isUp(_ replica: ReplicaID) -> Bool {
        guard let node = nodes[replica.node.raw] else { return false }
        return node.isUp && node.generation == replica.generation
    }

    // MARK: Leader actions

    private mutating func lead(_ index: Int) throws {
        var group = groups[index]
        defer { groups[index] = group }
        try #require(hasMajority(group), "seed \(seed): a change cost the majority")
        for replica in group.members.members {
            if !isUp(replica) {
                group.caughtUp.remove(replica)
            } else if generator.next() % 3 == 0 {
                group.caughtUp.insert(replica)
            }
        }
        if !isUp(group.leader) || !group.members.isVoter(group.leader) {
            // Elect a leader from the majority, which has all entries.
            group.leader = group.members.allVoters.first(where: isUp)!
        }
        group.caughtUp.insert(group.leader)
        if group.members.isJoint {
            if generator.next() % 2 == 0 {
                group.members = try group.members.applying(.leaveJoint)
            }
            return
        }
        let placement = placement(of: group)
        let chosen =
            index == 0 ? placement.chosenVoters() : groups[0].members.voters.map(\.node)
        switch placement.next(towards: chosen) {
        case nil: break
        case .transferLeadership(let successor)?:
            try #require(
                isUp(successor) && group.members.voters.contains(successor),
                "seed \(seed)"
            )
            group.leader = successor
        case .change(let change)?:
            let before = group.members
            group.members = try before.applying(change)
            // The second partition can miss the time in which the first had three voters.
            let few = before.voters.count > 1 ? [2] : index == 0 ? [1] : [1, 2]
            try #require((few + [3, 5]).contains(group.members.voters.count), "seed \(seed)")
            if index == 0, before.voters.count >= 3, group.members.voters.count < 3 {
                try #require(nodes.values.count { !$0.isDraining } < 3, "seed \(seed)")
            }
            let grows = group.members.voters.count > max(before.voters.count, 2)
            for newVoter in group.members.voters where grows && !before.isVoter(newVoter) {
                try #require(hasMajority(group, without: newVoter), "seed \(seed)")
            }
        }
    }

    private func placement(of group: Group) -> Placement {
        Placement(
            members: group.members,
            leader: group.leader,
            nodes: nodes.sorted { $0.key < $1.key }.map { id, node in
                PlacedNode(
                    replica: ReplicaID(of: NodeID(id), generation: node.generation),
                    isDraining: node.isDraining,
                    presence: node.isUp
                        ? .present : node.silence < Self.downAfter ? .missing : .down
                )
            },
            caughtUp: group.caughtUp.sorted()
        )
    }
}
