/// A generator of the upgrades, downgrades and finalizations that run concurrently with the other
/// faults. They are numbered after those faults.
enum UpgradePlan {
    /// The steps of an operator who moves nodes back and forth between the two releases.
    private static let undecided: [Fault.Kind] = [
        .upgrade, .upgrade, .upgrade, .upgrade, .downgrade, .downgrade, .downgrade, .finalization,
    ]
    /// The steps of an operator who wants to complete the upgrade.
    private static let decided: [Fault.Kind] = [
        .upgrade, .upgrade, .upgrade, .upgrade, .finalization, .finalization, .finalization,
        .finalization, .finalization, .downgrade,
    ]

    /// - Parameter completes: Whether the operator tries to finalize in the later part of the run.
    static func draw(
        completes: Bool,
        after faults: [Fault],
        until end: UInt64,
        _ random: RandomStreams
    ) -> [Fault] {
        var random = random
        var plan: [Fault] = []
        // The previous release first takes some Raft snapshots and truncates its logs.
        var time = random.within(end / 6...end / 3)
        let decision = completes ? random.within(end / 4...end * 3 / 5) : end
        while time < end {
            let kind = random.one(of: time < decision ? undecided : decided)
            plan.append(
                Fault(
                    kind,
                    number: faults.count + plan.count + 1,
                    at: time,
                    leaderPerMille: 500,
                    &random
                )
            )
            time += random.within(Span.milliseconds(100)...Span.seconds(time < decision ? 3 : 1))
        }
        return plan
    }
}
