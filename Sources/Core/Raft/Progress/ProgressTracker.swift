import Primitives

/// The active configuration and the progress of each member. Members are sorted by ID, which is
/// also the order of every broadcast.
struct ProgressTracker: Sendable {
    private(set) var configuration = VoterConfiguration()
    private(set) var quorum = JointQuorum(incoming: [])
    var members: [Progress] = []
    var votes = VoteTally()
    /// Whether the next installed configuration needs all voters for a quorum.
    var isUnanimous = false
    let emptyWindow: InflightWindow

    init(maxInflightMessages: Int, maxInflightBytes: Int) {
        emptyWindow = InflightWindow(maxCount: maxInflightMessages, maxBytes: maxInflightBytes)
    }

    /// Replaces the configuration and the members with the result of a membership change.
    mutating func install(_ configuration: VoterConfiguration, members: [Progress]) {
        self.configuration = configuration
        self.members = members
        quorum = JointQuorum(
            incoming: configuration.voters,
            outgoing: configuration.outgoingVoters,
            isUnanimous: isUnanimous
        )
    }

    func position(of id: ReplicaID) -> Int? {
        // A linear scan is fastest for so few members.
        for position in members.indices where members[position].id == id { return position }
        return nil
    }

    func contains(_ id: ReplicaID) -> Bool { position(of: id) != nil }

    var isSingleton: Bool {
        configuration.voters.count == 1 && configuration.outgoingVoters.isEmpty
    }

    /// Returns the highest index that a quorum has acknowledged.
    func committed() -> LogIndex {
        // Capture only the array, because a closure over `self` would copy the whole tracker.
        let members = members
        let index = quorum.committed { id in
            for position in members.indices where members[position].id == id {
                return members[position].match
            }
            return .zero
        }
        return index ?? .zero
    }

    func voteOutcome() -> VoteOutcome { quorum.outcome { votes[$0] } }

    /// Whether a quorum of voters satisfies `condition`.
    func hasQuorum(where condition: (Progress) -> Bool) -> Bool {
        let outcome = quorum.outcome { id in
            guard let position = position(of: id) else { return nil }
            return condition(members[position])
        }
        return outcome == .won
    }

    /// Resets the votes and all progress for a new term. Only the local replica `own` keeps a known
    /// match index, which is `last`.
    mutating func reset(own: ReplicaID, last: LogIndex) {
        votes.reset()
        for position in members.indices {
            let old = members[position]
            members[position] = Progress(
                id: old.id,
                next: last.next,
                isLearner: old.isLearner,
                limits: emptyWindow
            )
            if old.id == own { members[position].match = last }
        }
    }
}
