package import Primitives

/// A quorum that requires a majority of both the incoming and the outgoing voters (Raft thesis,
/// section 4.3). `outgoing` is empty unless the configuration is joint.
package struct JointQuorum: Hashable, Sendable {
    package let incoming: MajorityQuorum
    package let outgoing: MajorityQuorum

    package init(incoming: [ReplicaID], outgoing: [ReplicaID] = [], isUnanimous: Bool = false) {
        self.incoming = MajorityQuorum(incoming, isUnanimous: isUnanimous)
        self.outgoing = MajorityQuorum(outgoing)
    }

    /// Returns the highest index that both majorities have acknowledged, or nil if there are no
    /// voters.
    package func committed(_ acknowledged: (ReplicaID) -> LogIndex) -> LogIndex? {
        let new = incoming.committed(acknowledged)
        if outgoing.voters.isEmpty { return new }
        guard let old = outgoing.committed(acknowledged) else { return new }
        return new.map { min($0, old) } ?? old
    }

    package func outcome(_ vote: (ReplicaID) -> Bool?) -> VoteOutcome {
        let new = incoming.outcome(vote)
        if outgoing.voters.isEmpty { return new }
        let old = outgoing.outcome(vote)
        if new == old { return new }
        // Losing either majority loses the election.
        return new == .lost || old == .lost ? .lost : .pending
    }
}
