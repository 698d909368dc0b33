import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections

/// Upgrades, downgrades, finalization, and the clients of a command that needs the new level.
extension Simulation {
    /// A scheduled step of a run with upgrades.
    enum UpgradeStep {
        /// The coordinator's request to record the new level reaches a node.
        case record(node: Int, Finalization)
        /// The coordinator stops waiting for confirmations.
        case confirm(Finalization)
        /// A client submits the command of the new level.
        case command
        /// The operator takes the next step towards a single release, after the faults have ended.
        case conclude
    }

    /// One attempt to finalize the upgrade. It ends when the coordinator's process ends.
    struct Finalization {
        let coordinator: Int
        let epoch: UInt64
        let level: FeatureLevel
        /// The members when the attempt began.
        let members: [Int]
        /// Whether the coordinator loses power between the two phases.
        let crashes: Bool
    }

    /// The client number under which the outcomes of the new command are reported.
    static var upgradeClient: Int { -2 }

    /// The finalized feature level.
    var featureLevel: FeatureLevel { observer.levels.level }

    func count(_ event: UpgradeEvent) { report.upgradeEvents[event, default: 0] += 1 }

    /// Registers the initial nodes, which a real cluster would have admitted one by one.
    func setUpUpgrades() {
        for number in 1..<options.nodes {
            enqueue(.join(NodeDescription(name: "n\(nodes[number].id)", address: "")), of: number)
        }
        events.add(.upgrade(.command), at: Span.seconds(4))
        events.add(.upgrade(.conclude), at: faultPhaseEnd + Span.milliseconds(500))
    }

    func run(_ step: UpgradeStep) throws {
        guard let scenario = options.upgrades else { return }
        switch step {
        case .record(let number, let attempt): record(attempt, on: nodes[number])
        case .confirm(let attempt): try confirm(attempt)
        case .command: submitNewCommand(of: scenario.next)
        case .conclude: try conclude(scenario)
        }
    }

    // MARK: Releases

    func beginUpgradeFault(_ fault: Fault, preferring target: Int) throws {
        guard let next = options.upgrades?.next else { return }
        guard fault.kind != .finalization else {
            return beginFinalization(at: target, crashes: fault.choice >> 40 & 3 == 0)
        }
        let release = fault.kind == .upgrade ? next : .current
        let candidates = present.filter { nodes[$0].release != release }
        guard !candidates.isEmpty else { return }
        let other = candidates[Int(fault.choice & 0xFF) % candidates.count]
        let number = candidates.contains(target) ? target : other
        // Some operators replace the identity file to force a downgrade after finalization. The
        // node must then stop without replacing a replica.
        let isForced = !release.levels.contains(featureLevel) && fault.choice >> 40 & 1 == 0
        guard release.levels.contains(nodes[number].recordedLevel) || isForced else {
            note("fault \(fault.number): node \(nodes[number].id) refused the downgrade")
            return count(.refusedDowngrade)
        }
        note("\(fault) on node \(nodes[number].id)")
        report.faults += 1
        try restart(number, as: release, after: fault.lasts)
    }

    /// Installs a release on a node. A running node stops, in half of the cases after a flush, and
    /// starts again after `downtime`.
    private func restart(_ number: Int, as release: Release, after downtime: UInt64) throws {
        let node = nodes[number]
        if let process = node.process {
            markImpaired(.crash, of: number, for: downtime)
            if upgradeRandom.happens(.perMille(500)) {
                try crash(number)
            } else if try runStep(number, { try process.node.flush() }) {
                try halt(number, keeping: node.disk.unsyncedCount)
            }
            events.add(.start(node: number), at: now + downtime)
        }
        guard release != node.release else { return }
        node.release = release
        count(release == .current ? .downgrade : .upgrade)
    }

    /// Selects the release of a machine that joins. It must support the cluster's level.
    func chooseRelease(for node: SimulatedNode) {
        guard let next = options.upgrades?.next else { return }
        node.recordedLevel = featureLevel
        if featureLevel > .latest || upgradeRandom.happens(.perMille(500)) { node.release = next }
    }

    /// Checks a node that has stopped on an unknown format, and upgrades it as its error advises.
    func upgrade(_ node: SimulatedNode, stoppedBy error: UnsupportedFormat) throws {
        try observer.levels.check(error, stops: node)
        count(.stopOnFormat)
        node.release = options.upgrades?.next ?? node.release
    }

    // MARK: Finalization

    /// Returns the state of the upgrade according to reports that are up to date.
    private func upgradeStatus(of members: [Int], at level: FeatureLevel) -> UpgradeStatus {
        UpgradeStatus(
            level: level,
            members: members.map { nodes[$0] }.map { node in
                let (release, recorded) = (node.release, node.recordedLevel)
                let report = UpgradeReport(levels: release.levels, recordedLevel: recorded)
                return .init(
                    id: node.id,
                    name: "n\(node.id)",
                    isUp: node.isUp,
                    release: (release.version, report)
                )
            }
        )
    }

    /// Begins the first phase, if the server's rules allow it.
    private func beginFinalization(at number: Int, crashes: Bool) {
        guard let process = nodes[number].process else { return }
        let members = present.filter { nodes[$0].state != .leaving }
        let status = upgradeStatus(of: members, at: process.node.featureLevel)
        guard status.targetLevel > status.level, status.obstacle(hasBackup: true) == nil else {
            return
        }
        note("node \(nodes[number].id) began to finalize the upgrade")
        let attempt = Finalization(
            coordinator: number,
            epoch: nodes[number].processEpoch,
            level: status.targetLevel,
            members: members,
            crashes: crashes
        )
        // Some requests arrive after the coordinator has stopped waiting.
        for member in members {
            let delay = upgradeRandom.below(Span.milliseconds(700))
            events.add(.upgrade(.record(node: member, attempt)), at: now + delay)
        }
        events.add(.upgrade(.confirm(attempt)), at: now + Span.milliseconds(500))
    }

    private func isRunning(_ attempt: Finalization) -> Bool {
        nodes[attempt.coordinator].processEpoch == attempt.epoch
    }

    private func record(_ attempt: Finalization, on node: SimulatedNode) {
        guard isRunning(attempt), node.isUp, !node.disk.isFull,
            node.release.levels.contains(attempt.level)
        else { return }
        node.recordedLevel = max(node.recordedLevel, attempt.level)
    }

    /// Begins the second phase. Unlike the server, the coordinator also does so if confirmations
    /// are missing, so that the control partition must reject the command.
    private func confirm(_ attempt: Finalization) throws {
        guard isRunning(attempt) else { return count(.interruptedFinalization) }
        let coordinator = nodes[attempt.coordinator]
        if attempt.crashes, !isHealed, !nodes.contains(where: \.disk.isRolledBack) {
            count(.interruptedFinalization)
            let downtime = upgradeRandom.within(Fault.Kind.upgrade.duration)
            return try restart(attempt.coordinator, as: coordinator.release, after: downtime)
        }
        let status = upgradeStatus(of: attempt.members, at: featureLevel)
        let missing = status.unconfirmed(attempt.level).map(\.id)
        let confirmed = status.members.map(\.id).filter { !missing.contains($0) }
        enqueue(.featureLevel(SetFeatureLevel(level: attempt.level, confirmedBy: confirmed)))
    }

    // MARK: The new command

    /// Submits the command of the new level to any upgraded node, without a retry.
    private func submitNewCommand(of release: Release) {
        #if TEST_FEATURE_LEVEL
        guard !isHealed else { return }
        events.add(.upgrade(.command), at: now + upgradeRandom.below(Span.milliseconds(400)))
        let number = upgradeRandom.one(of: present)
        guard let process = nodes[number].process, process.readPath != nil,
            nodes[number].release == release
        else { return }
        // The value 0 passes the check of commands, so that only the check of facts rejects it.
        let value = finalizedAt == nil && upgradeRandom.happens(.perMille(300)) ? 0 : now
        let command = Command(
            id: process.node.mintCommandID(),
            resultLifetime: Command.generatedIDLifetime,
            action: .setTestMarker(SetTestMarker(value))
        )
        let partition = upgradeRandom.one(of: map.all)
        process.submit(command, to: partition, for: Self.upgradeClient, attempt: now)
        wake(number)
        #endif
    }

    /// Checks the outcome of the new command, whose attempt number is the time of its submission.
    func receiveNewCommandOutcome(_ outcome: NodeOutput.Outcome) throws(Violation) {
        switch outcome.outcome {
        case .completed: count(.completedCommand)
        case .rejected(let error) where !isForSpace(error):
            guard outcome.attempt <= finalizedAt ?? .max else {
                throw Violation(
                    "every node accepts the new command after finalization",
                    "the command of \(Span.text(outcome.attempt)) was rejected: \(error.message)"
                )
            }
            count(.rejectedCommand)
        case .rejected, .unavailable, .outcomeUnknown: break
        }
    }

    // MARK: In the end

    /// The release that all nodes must run in the end.
    private func finalRelease(_ scenario: UpgradeScenario) -> Release {
        let canRollBack = nodes.allSatisfy { Release.current.levels.contains($0.recordedLevel) }
        return canRollBack && !scenario.completes ? .current : scenario.next
    }

    private func conclude(_ scenario: UpgradeScenario) throws {
        events.add(.upgrade(.conclude), at: now + Span.seconds(1))
        // After finalization, an outdated node must stop by itself.
        guard finalizedAt == nil, !nodes.contains(where: \.disk.isRolledBack) else { return }
        let release = finalRelease(scenario)
        if let number = present.first(where: { nodes[$0].release != release }) {
            note("node \(nodes[number].id) is changing to \(release.version)")
            try restart(number, as: release, after: Span.milliseconds(100))
        } else if clusterOperator.requests.isEmpty {
            beginFinalization(at: upgradeRandom.one(of: present), crashes: false)
        }
    }

    /// A description of what remains of the upgrade, or nil if it is finalized or rolled back.
    var upgradeProblem: String? {
        get throws {
            guard let release = options.upgrades.map(finalRelease) else { return nil }
            guard featureLevel == release.levels.upperBound else {
                return "the cluster is at level \(featureLevel)"
            }
            for node in present.map({ nodes[$0] }) {
                guard node.release == release, node.process?.readPath != nil else {
                    return "node \(node.id) does not serve with release \(release.version)"
                }
                for partition in slots.partitions {
                    let stored = try RowGenerations(of: partition, in: node.disk.state).layouts
                    for each in stored where ![release.layout, .incomplete].contains(each.layout) {
                        return "node \(node.id) has rows of \(partition) in layout \(each.layout)"
                    }
                }
            }
            return nil
        }
    }
}
