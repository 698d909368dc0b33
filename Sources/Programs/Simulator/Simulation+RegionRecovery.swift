import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft

/// The loss of a region, and the operator who recovers and rebuilds it.
///
/// The simulated network does not reject fenced nodes as real peer links do, so the Raft scheduler's
/// own fence is under test.
extension Simulation {
    /// Takes the next step of the scenario, ten times per second. It ends the fault phase.
    func runRegionRecovery() throws {
        guard let plan = options.recovery else { return }
        guard now - recovery.since < Span.seconds(120) else {
            throw Violation(
                "a region is recovered and rebuilt",
                "still \(recovery.stage) after 120 s: \(String(describing: recovery.row)); "
                    + memberships
            )
        }
        try reconcile()
        changeVisitor()
        switch recovery.stage {
        case .settling: if isReadyForLoss(of: plan.region) { beginFaults(plan) }
        case .disturbed: if now >= recovery.until { cutRegion(plan) }
        case .cut where now >= recovery.until:
            if plan.loss == .destroyed { for number in recovery.doomed { try destroy(number) } }
            recovery.lastSharedWrite.change { [now] in $0 = now }
            enter(.recovering, forMilliseconds: 0...4_000)
        case .recovering: try recover(plan)
        case .recovered where now >= recovery.until:
            for number in recovery.doomed { try destroy(number) }
            let spares = nodes.indices.filter { nodes[$0].state == .absent }
            for number in spares { addToRegion(number, startingAt: now) }
            guard plan.repeats, !spares.isEmpty else { return events.add(.heal, at: now) }
            enter(.settling)
        case .cut, .recovered: break
        }
        events.add(.regionRecovery, at: now + Span.milliseconds(100))
    }

    /// Whether the recovery has used half of its time. The workloads that wait for no response then
    /// pause, because they can saturate a distant link that reorders appends of one entry each.
    var isRecoveryOverdue: Bool {
        recovery.stage == .recovering && now - recovery.since >= Span.seconds(60)
    }

    /// Returns whether a machine has left the cluster's history. Its process may still run.
    func isAbandoned(_ node: SimulatedNode) -> Bool {
        options.recovery != nil && node.state == .decommissioned
    }

    /// Returns whether other nodes may reject the messages of a machine.
    func mayBeFenced(_ number: Int) -> Bool {
        recovery.doomed.contains(number) && [.recovering, .recovered].contains(recovery.stage)
    }

    private var survivors: [Int] { present.filter { !recovery.doomed.contains($0) } }

    private func enter(
        _ stage: RecoveryHistory.Stage,
        forMilliseconds span: ClosedRange<UInt64> = 0...0
    ) {
        note("the region is \(stage)")
        (recovery.stage, recovery.since) = (stage, now)
        recovery.until = now + Span.milliseconds(recovery.random.within(span))
    }

    /// Returns whether the voters are in place and every node knows them.
    private func isReadyForLoss(of region: Int) -> Bool {
        let lost = present.filter { options.regions?.regions[$0] == region }
        return areMembersSettled && regionalVoterProblem == nil && keepsQuorums(without: lost)
            && population.clients.allSatisfy { $0.keyID != nil }
            && present.allSatisfy { nodes[$0].disk.hasFiles }
    }

    /// Returns whether all partitions outside the lost region's block would keep a quorum.
    private func keepsQuorums(without lost: [Int]) -> Bool {
        let block = map.reservedBlock(options.recovery?.region ?? 0)
        return histories.enumerated().allSatisfy { slot, history in
            block.contains(history.partition)
                || present.allSatisfy { number in
                    let disk = nodes[number].disk.durable[slot]
                    return [disk.committed, disk.last].allSatisfy { index in
                        disk.members(at: index).isMajority { !lost.contains($0.machine) }
                    }
                }
        }
    }

    private func beginFaults(_ plan: RecoveryScenario) {
        for fault in faults
        where !plan.isCalm && recovery.row == nil && !options.without.contains(fault.number) {
            events.add(.faultBegins(fault.number), at: now + fault.begins - Span.seconds(5))
        }
        recovery.doomed = present.filter { options.regions?.regions[$0] == plan.region }
        enter(.disturbed, forMilliseconds: 1_000...3_000)
    }

    private func cutRegion(_ plan: RecoveryScenario) {
        // The spared node gets the most advanced log, so it is the one to lose during the restart.
        let spared = dispensableSurvivor ?? recovery.random.one(of: survivors)
        let others = survivors.filter { plan.loss != .partial || $0 != spared }
        recovery.cutLinks = links(between: recovery.doomed, and: others)
        for link in recovery.cutLinks { network.cut(from: link.from, to: link.to, at: now) }
        report.lostRegions += 1
        enter(.cut, forMilliseconds: 0...5_000)
    }

    private var dispensableSurvivor: Int? {
        let all = survivors
        return all.first { all.count > 3 && keepsQuorums(without: recovery.doomed + [$0]) }
    }

    private func destroy(_ number: Int) throws {
        if nodes[number].isUp { try crash(number) }
        nodes[number].state = .decommissioned
    }

    private func recover(_ plan: RecoveryScenario) throws {
        if plan.isCalm { try checkAvailability() }
        let first = recovery.doomed[0]
        guard let row = recovery.row, row.fenced.contains(nodes[first].id) else {
            let region = options.regions?.labels(of: first).region ?? ""
            return operate(.startRegionRecovery(StartRegionRecovery(region: region)))
        }
        if now >= recovery.until || row.phase == .complete {
            for link in recovery.cutLinks { network.heal(from: link.from, to: link.to) }
            recovery.cutLinks = []
        }
        if let lost = recovery.destroyedSurvivor {
            guard observer.levels.members.contains(nodes[lost].id) else {
                return try continueRecovery(row, plan)
            }
            return operate(.changeNode(ChangeNode(nodes[lost].id, .remove)))
        }
        if plan.losesReplica, lastNodeWithLoss == nil, row.phase == .restarting,
            let slot = row.partitions.first.map({ slots[$0] }), let leader = histories[slot].leader
        {
            let followers = survivors.filter { $0 != leader.replica.machine }
            histories[slot].expectLoss(of: nodes[followers[0]].disk.durable[slot])
            _ = discardReplica(in: slot, at: followers[0])
        }
        if plan.losesSurvivor, row.phase == .restarting, recovery.random.happens(.perMille(100)),
            let lost = dispensableSurvivor
        {
            note("the survivor \(nodes[lost].id) was destroyed")
            recovery.destroyedSurvivor = lost
            return try destroy(lost)
        }
        try continueRecovery(row, plan)
    }

    /// Cuts the power of a survivor after some of the steps, and waits for the last step.
    private func continueRecovery(_ row: RegionRecoveryRow, _ plan: RecoveryScenario) throws {
        guard row.phase != .complete else {
            return enter(.recovered, forMilliseconds: 2_000...3_000)
        }
        guard recovery.newSteps > 0, !plan.isCalm, recovery.random.happens(.perMille(500)) else {
            return
        }
        recovery.newSteps = 0
        let leaders = ([.control] + row.partitions).compactMap { histories[slots[$0]].leader }
        let number = recovery.random.one(of: survivors + leaders.map(\.replica.machine))
        guard nodes[number].isUp, recovery.random.happens(.perMille(400)) else { return }
        try crash(number)
        report.faults += 1
        let downtime = Span.milliseconds(recovery.random.within(50...2_000))
        events.add(.start(node: number), at: now + downtime)
    }

    /// Sometimes submits a command to any survivor. The caller repeats it until it has an effect.
    private func operate(
        _ action: Command.Action,
        in partition: PartitionID = .control,
        onSuccess: @escaping @Sendable () -> Void = {}
    ) {
        let number = recovery.random.one(of: survivors)
        guard let node = nodes[number].process?.node, recovery.random.happens(.perMille(400)) else {
            return
        }
        let command = Command(
            id: node.mintCommandID(),
            resultLifetime: Command.generatedIDLifetime,
            action: action
        )
        node.submit(command, to: partition) { if case .completed = $0 { onSuccess() } }
        wake(number)
    }

    /// Checks the time limits of a recovery without other faults.
    private func checkAvailability() throws(Violation) {
        let alias = ReserveAlias(
            alias: RoomAlias(trusted: "#probe\(now):sim.example"),
            roomID: RoomID(trusted: "!none:sim.example"),
            creator: population.clients[0].user,
            confirm: true
        )
        let last = recovery.lastSharedWrite
        operate(.reserveAlias(alias), in: map.partition(of: alias.alias)) { [now] in
            last.change { $0 = max($0, now) }
        }
        // Under the mixed goal, the shared partitions may have to elect new leaders.
        let limit = Span.seconds(options.regions?.layout.goal == .mixed ? 20 : 4)
        guard now - last.change({ $0 }) < limit else {
            throw Violation(
                "other partitions keep committing during a recovery",
                "no shared partition has acknowledged a write for \(Span.text(limit))"
            )
        }
        guard now - recovery.since < Span.seconds(60) else {
            throw Violation("a recovery takes less than 60 s", memberships)
        }
    }

    /// The first partition whose voters do not match the nodes that currently exist, or nil.
    var regionalVoterProblem: String? {
        guard let scenario = options.regions else { return nil }
        let sizes = scenario.layout.sizes.indices.map { region in
            present.count { scenario.regions[$0] == region }
        }
        let misplaced = histories.first { history in
            let voters = history.members.voters.map(\.machine)
            guard !history.members.isJoint, voters.count >= 3, voters.allSatisfy(present.contains)
            else { return true }
            let owner = sizes.indices.first {
                sizes[$0] == 3 && map.reservedBlock($0).contains(history.partition)
            }
            guard owner == nil, scenario.layout.goal == .mixed else {
                return voters.contains { scenario.regions[$0] != owner ?? scenario.home }
            }
            return present.count == 7 && !(voters.count == 5 && placement.survivesAnyRegion(voters))
        }
        return misplaced.map { "\($0.partition) has the wrong voters" }
    }
}
