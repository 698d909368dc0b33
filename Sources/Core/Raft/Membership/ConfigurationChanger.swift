package import Primitives

/// An error from applying a membership change to a configuration. It is deterministic, so every
/// replica gets the same result.
package enum ChangeError: Error, Hashable, Sendable, CustomStringConvertible {
    case alreadyJoint
    case joint
    case notJoint
    case noVoters
    case removesAllVoters
    case changesTooManyVoters

    package var description: String {
        switch self {
        case .alreadyJoint: "config is already joint"
        case .joint: "can't apply simple config change in joint config"
        case .notJoint: "can't leave a non-joint config"
        case .noVoters: "can't make a zero-voter config joint"
        case .removesAllVoters: "removed all voters"
        case .changesTooManyVoters: "more than one voter changed without entering joint config"
        }
    }
}

extension VoterConfiguration {
    /// Returns the configuration that results from `change`. The result is the same on every
    /// replica.
    package func applying(_ change: ConfigurationChange) throws(ChangeError) -> VoterConfiguration {
        let window = InflightWindow(maxCount: 1, maxBytes: 0)
        var changer = ConfigurationChanger(
            self,
            members: ConfigurationChanger.members(of: self, lastIndex: .zero, emptyWindow: window),
            lastIndex: .zero,
            emptyWindow: window
        )
        try changer.apply(change)
        return changer.configuration
    }
}

/// A calculator for the configuration and member progress that result from a membership change.
/// After an error, the caller must discard the value.
package struct ConfigurationChanger: Sendable {
    package private(set) var configuration: VoterConfiguration
    package private(set) var members: [Progress]
    private let lastIndex: LogIndex
    private let emptyWindow: InflightWindow

    /// - Parameter lastIndex: The index at which probing a new member starts.
    package init(
        _ configuration: VoterConfiguration,
        members: [Progress],
        lastIndex: LogIndex,
        emptyWindow: InflightWindow
    ) {
        self.configuration = configuration
        self.members = members
        self.lastIndex = lastIndex
        self.emptyWindow = emptyWindow
    }

    /// Returns initial progress for the members of a configuration that was stored or received with
    /// a snapshot.
    static func members(
        of configuration: VoterConfiguration,
        lastIndex: LogIndex,
        emptyWindow: InflightWindow
    ) -> [Progress] {
        var changer = ConfigurationChanger(
            VoterConfiguration(),
            members: [],
            lastIndex: lastIndex,
            emptyWindow: emptyWindow
        )
        for id in configuration.members {
            changer.initialise(id, isLearner: configuration.learners.contains(id))
        }
        return changer.members
    }

    package mutating func apply(_ change: ConfigurationChange) throws(ChangeError) {
        if change.leavesJoint {
            try leaveJoint()
        } else if change.entersJoint {
            try enterJoint(change.steps, autoLeave: change.autoLeaves)
        } else {
            try simple(change.steps)
        }
        precondition(
            configuration.inconsistency == nil,
            "the change produced an inconsistent configuration"
        )
    }

    /// Applies steps that change at most one voter, so that the old and new majorities overlap.
    package mutating func simple(
        _ steps: [ConfigurationChange.Step]
    ) throws(ChangeError) {
        guard !configuration.isJoint else { throw .joint }
        let before = configuration.voters
        try perform(steps)
        let after = configuration.voters
        let changed =
            before.count { !after.contains($0) } + after.count { !before.contains($0) }
        guard changed <= 1 else { throw .changesTooManyVoters }
    }

    /// Enters a joint configuration. The current voters become the outgoing voters, and the steps
    /// apply to the incoming voters.
    package mutating func enterJoint(
        _ steps: [ConfigurationChange.Step],
        autoLeave: Bool
    ) throws(ChangeError) {
        guard !configuration.isJoint else { throw .alreadyJoint }
        guard !configuration.voters.isEmpty else { throw .noVoters }
        configuration.outgoingVoters = configuration.voters
        try perform(steps)
        configuration.autoLeave = autoLeave
    }

    /// Leaves the joint configuration. Removes the outgoing voters and turns `nextLearners` into
    /// learners.
    package mutating func leaveJoint() throws(ChangeError) {
        guard configuration.isJoint else { throw .notJoint }
        for id in configuration.nextLearners {
            configuration.learners.insertSorted(id)
            if let position = position(of: id) { members[position].isLearner = true }
        }
        configuration.nextLearners = []
        for id in configuration.outgoingVoters
        where !configuration.voters.contains(id) && !configuration.learners.contains(id) {
            members.removeAll { $0.id == id }
        }
        configuration.outgoingVoters = []
        configuration.autoLeave = false
    }

    // MARK: Single steps

    private mutating func perform(_ steps: [ConfigurationChange.Step]) throws(ChangeError) {
        // An ID of zero means that the application cancelled the step after it was proposed.
        for step in steps where step.id != .none {
            switch step.action {
            case .addVoter: makeVoter(step.id)
            case .addLearner: makeLearner(step.id)
            case .remove: remove(step.id)
            case .update: break
            }
        }
        guard !configuration.voters.isEmpty else { throw .removesAllVoters }
    }

    private func position(of id: ReplicaID) -> Int? { members.firstIndex { $0.id == id } }

    private mutating func makeVoter(_ id: ReplicaID) {
        if let position = position(of: id) {
            members[position].isLearner = false
        } else {
            initialise(id, isLearner: false)
        }
        configuration.learners.removeID(id)
        configuration.nextLearners.removeID(id)
        configuration.voters.insertSorted(id)
    }

    private mutating func makeLearner(_ id: ReplicaID) {
        guard let position = position(of: id) else {
            initialise(id, isLearner: true)
            configuration.learners.insertSorted(id)
            return
        }
        if members[position].isLearner { return }
        configuration.voters.removeID(id)
        configuration.learners.removeID(id)
        configuration.nextLearners.removeID(id)
        // An outgoing voter cannot also be a learner.
        if configuration.outgoingVoters.contains(id) {
            configuration.nextLearners.insertSorted(id)
        } else {
            members[position].isLearner = true
            configuration.learners.insertSorted(id)
        }
    }

    private mutating func remove(_ id: ReplicaID) {
        configuration.voters.removeID(id)
        configuration.learners.removeID(id)
        configuration.nextLearners.removeID(id)
        if !configuration.outgoingVoters.contains(id) { members.removeAll { $0.id == id } }
    }

    private mutating func initialise(_ id: ReplicaID, isLearner: Bool) {
        var fresh = Progress(
            id: id,
            next: max(lastIndex, LogIndex(1)),
            isLearner: isLearner,
            limits: emptyWindow
        )
        // Mark the new member as active. Otherwise the next quorum check could depose the leader
        // before the member has had time to respond.
        fresh.isRecentlyActive = true
        members.insert(fresh, at: members.firstIndex { $0.id > id } ?? members.endIndex)
    }
}
