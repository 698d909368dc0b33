package import Primitives

/// The voters and learners of a Raft group. Every list is sorted in ascending order and has no
/// duplicates.
package struct VoterConfiguration: Hashable, Sendable, CustomStringConvertible {
    package var voters: [ReplicaID]
    /// The old voters during a joint configuration. Otherwise empty.
    package var outgoingVoters: [ReplicaID]
    /// Members that receive the log but do not vote.
    package var learners: [ReplicaID]
    /// Outgoing voters that become learners when the joint configuration ends.
    package var nextLearners: [ReplicaID]
    /// Whether the leader leaves the joint configuration automatically.
    package var autoLeave: Bool

    package init(
        voters: [ReplicaID] = [],
        outgoingVoters: [ReplicaID] = [],
        learners: [ReplicaID] = [],
        nextLearners: [ReplicaID] = [],
        autoLeave: Bool = false
    ) {
        self.voters = voters.sorted()
        self.outgoingVoters = outgoingVoters.sorted()
        self.learners = learners.sorted()
        self.nextLearners = nextLearners.sorted()
        self.autoLeave = autoLeave
    }

    package var isJoint: Bool { !outgoingVoters.isEmpty }

    /// The voters of both the incoming and the outgoing configuration.
    package var allVoters: [ReplicaID] { Array(Set(voters + outgoingVoters)).sorted() }

    package func isVoter(_ id: ReplicaID) -> Bool {
        voters.contains(id) || outgoingVoters.contains(id)
    }

    package func contains(_ id: ReplicaID) -> Bool { isVoter(id) || learners.contains(id) }

    /// All voters and learners, in ascending order.
    package var members: [ReplicaID] {
        Array(Set(voters + outgoingVoters + learners)).sorted()
    }

    /// A description of the invariant that this configuration violates, or nil if it is valid.
    var inconsistency: String? {
        for list in [voters, outgoingVoters, learners, nextLearners] {
            if list.contains(.none) { return "a member has no ID" }
            if zip(list, list.dropFirst()).contains(where: { $0 >= $1 }) {
                return "a member list is not sorted"
            }
        }
        if let id = learners.first(where: isVoter) { return "\(id) is both a voter and a learner" }
        if let id = nextLearners.first(where: { !outgoingVoters.contains($0) }) {
            return "\(id) is a pending learner but is not an outgoing voter"
        }
        if let id = nextLearners.first(where: { voters.contains($0) }) {
            return "\(id) is both a pending learner and an incoming voter"
        }
        if isJoint, voters.isEmpty { return "a joint configuration has no incoming voters" }
        if !isJoint, autoLeave { return "auto-leave is set on a configuration that is not joint" }
        return nil
    }

    package var description: String {
        func list(_ ids: [ReplicaID]) -> String {
            "(" + ids.map { String($0.raw, radix: 16) }.joined(separator: " ") + ")"
        }
        var text = "voters=" + list(voters)
        if isJoint { text += "&&" + list(outgoingVoters) }
        if !learners.isEmpty { text += " learners=" + list(learners) }
        if !nextLearners.isEmpty { text += " learners_next=" + list(nextLearners) }
        if autoLeave { text += " autoleave" }
        return text
    }
}

extension [ReplicaID] {
    /// Inserts `id` in sorted order, unless it is already present.
    mutating func insertSorted(_ id: ReplicaID) {
        guard !contains(id) else { return }
        insert(id, at: firstIndex { $0 > id } ?? endIndex)
    }

    mutating func removeID(_ id: ReplicaID) { removeAll { $0 == id } }
}
