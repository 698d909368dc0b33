import Primitives

/// Validates and applies membership changes, including joint configurations.
extension RaftCore {
    var isChangePending: Bool { pendingChangeIndex > log.applied }

    /// Returns the reason why a membership change cannot be appended now, or nil if it can.
    func refusal(of entry: Entry) -> ChangeRefusal? {
        if entry.kind == .members { return .namesAllMembers }
        let leaves = (try? ConfigurationChange(entry))?.leavesJoint ?? false
        // Only one change may be pending, so the previous one must be applied here first.
        if isChangePending { return .unappliedChange(upTo: pendingChangeIndex) }
        let isJoint = tracker.configuration.isJoint
        if isJoint, !leaves { return .mustLeaveJointFirst }
        if !isJoint, entry.kind == .changeV2, leaves { return .notJoint }
        return nil
    }

    /// Activates a membership change. Call this in log order, when its entry is applied.
    ///
    /// - Throws: `ChangeError` if the change is invalid for the current configuration. The entry
    ///   then has no effect on any replica.
    @discardableResult
    mutating func applyConfigurationChange(
        _ change: ConfigurationChange
    ) throws(ChangeError) -> VoterConfiguration {
        adopt(try tracker.configuration.applying(change))
    }

    /// Activates a configuration and keeps the progress of the members that remain. Call this in
    /// log order, when its entry is applied.
    @discardableResult
    mutating func adopt(_ configuration: VoterConfiguration) -> VoterConfiguration {
        var members = ConfigurationChanger.members(
            of: configuration,
            lastIndex: log.lastIndex,
            emptyWindow: tracker.emptyWindow
        )
        for position in members.indices {
            guard let known = tracker.position(of: members[position].id) else { continue }
            let isLearner = members[position].isLearner
            members[position] = tracker.members[known]
            members[position].isLearner = isLearner
        }
        return install(configuration, members: members)
    }

    /// Installs a configuration. A leader then steps down, commits or replicates as the new
    /// configuration requires.
    mutating func install(
        _ configuration: VoterConfiguration,
        members: [Progress]
    ) -> VoterConfiguration {
        tracker.install(configuration, members: members)
        guard role == .leader else { return configuration }
        let own = tracker.position(of: id)
        if own == nil || tracker.members[own!].isLearner {
            // The leader was removed or demoted. It may lead until the others know, but not
            // indefinitely.
            if settings.stepDownOnRemoval { becomeFollower(term: term, leader: .none) }
            return configuration
        }
        if configuration.voters.isEmpty { return configuration }
        if advanceCommit() {
            // A smaller quorum may have committed more entries.
            broadcastAppend()
        } else {
            // Probe new members now instead of at the next heartbeat.
            for position in tracker.members.indices where tracker.members[position].id != id {
                sendAppend(to: position, evenIfEmpty: false)
            }
        }
        if transferee != .none, !configuration.isVoter(transferee) { transferee = .none }
        return configuration
    }

    /// Proposes leaving an auto-leave joint configuration once the change that entered it is
    /// applied.
    ///
    /// This is retried after every applied entry and every heartbeat, because a transfer or a pause
    /// can reject the proposal and no other proposal may ever follow.
    mutating func leaveJointIfDue() {
        guard role == .leader, tracker.configuration.autoLeave,
            log.applied >= pendingChangeIndex
        else { return }
        _ = try? propose(ConfigurationChange.leaveJoint)
    }
}
