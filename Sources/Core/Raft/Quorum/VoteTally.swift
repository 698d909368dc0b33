import Primitives

/// The votes received in one campaign. Only the first response from each replica counts.
struct VoteTally: Sendable {
    private var votes: [(voter: ReplicaID, isGranted: Bool)] = []

    mutating func reset() { votes.removeAll(keepingCapacity: true) }

    mutating func record(_ voter: ReplicaID, isGranted: Bool) {
        if self[voter] == nil { votes.append((voter, isGranted)) }
    }

    subscript(voter: ReplicaID) -> Bool? {
        votes.first { $0.voter == voter }?.isGranted
    }
}
