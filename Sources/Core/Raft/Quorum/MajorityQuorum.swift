package import Primitives

/// The current result of an election.
package enum VoteOutcome: UInt8, Sendable {
    case pending
    case won
    case lost
}

/// A quorum that consists of any majority of a set of voters. An empty set wins every vote, so a
/// joint quorum with one empty half behaves like the other half.
package struct MajorityQuorum: Hashable, Sendable {
    /// The voters, in ascending order and without duplicates.
    package let voters: [ReplicaID]

    /// The number of voters that form a quorum.
    package let size: Int

    /// - Parameter isUnanimous: Whether only all voters together count as a majority.
    package init(_ voters: [ReplicaID], isUnanimous: Bool = false) {
        self.voters = voters
        size = isUnanimous ? voters.count : voters.count / 2 + 1
    }

    /// Returns the highest index that a majority has acknowledged, or nil if there are no voters.
    package func committed(_ acknowledged: (ReplicaID) -> LogIndex) -> LogIndex? {
        let count = voters.count
        if count == 0 { return nil }
        return withUnsafeTemporaryAllocation(of: LogIndex.self, capacity: count) { sorted in
            for (position, voter) in voters.enumerated() {
                let index = acknowledged(voter)
                var slot = position
                while slot > 0, index < sorted[slot - 1] {
                    sorted[slot] = sorted[slot - 1]
                    slot -= 1
                }
                sorted[slot] = index
            }
            return sorted[count - size]
        }
    }

    /// Returns the result of a vote. It is final as soon as the missing votes cannot change it.
    package func outcome(_ vote: (ReplicaID) -> Bool?) -> VoteOutcome {
        if voters.isEmpty { return .won }
        var granted = 0
        var missing = 0
        for voter in voters {
            switch vote(voter) {
            case true?: granted += 1
            case nil: missing += 1
            case false?: break
            }
        }
        if granted >= size { return .won }
        return granted + missing >= size ? .pending : .lost
    }
}
