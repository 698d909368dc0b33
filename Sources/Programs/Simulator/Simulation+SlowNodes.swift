import MultiRaft
import Partitions
import Primitives

/// The times from which the progress checks derive what a healthy majority must have achieved.
struct ProgressHistory {
    /// The time at which the last fault of each machine ends.
    var faultyUntil: [Int: UInt64] = [:]
    /// The period of the slowness fault of each machine.
    var slowPeriods: [Int: Range<UInt64>] = [:]
    /// The time at which the last fault began, or at which there was last no healthy majority.
    var disturbedAt: UInt64 = 0
    /// Without a healthy majority, a node cannot determine whether its own links are at fault.
    var hasLostMajority = false
    var lastFastWrite: UInt64 = 0
    /// The time of the last confirmed read of each machine.
    var lastReads: [Int: UInt64] = [:]
}

/// Nodes that are slow for a long time, and the checks that a healthy majority works without them.
extension Simulation {
    /// The time after a fault within which a healthy majority must work normally.
    private static var reactionTime: UInt64 { Span.seconds(15) }
    /// The time that a node needs after a fault until its measurements are normal again.
    private static var catchUpTime: UInt64 { Span.seconds(12) }
    /// The longest time for which a healthy majority may complete no read or no fast write.
    private static var progressInterval: UInt64 { Span.seconds(5) }
    /// A write that waits for a slow disk takes longer than this.
    private static var fastWriteTime: UInt64 { Span.milliseconds(250) }

    /// Makes a node slow, unless it is slow already.
    func slowDown(_ number: Int, _ fault: Fault) -> FaultEffect? {
        guard progress.slowPeriods[number] == nil else { return nil }
        progress.slowPeriods[number] = now..<now + fault.lasts
        switch fault.kind {
        case .degradedDisk:
            let delays: [UInt64] = [300, 1_500, 4_000]
            nodes[number].syncDelay = Span.milliseconds(delays[Int(fault.choice % 3)])
        case .packetLoss: network.lossyNodes.insert(number)
        default: events.add(.stutter(node: number, fault: fault.number), at: now)
        }
        return .slowNode(node: number)
    }

    /// Stops a process for 90 % of the next second.
    func stutter(_ number: Int, fault: Int) {
        guard activeFaults[fault] != nil else { return }
        nodes[number].pausedUntil = max(nodes[number].pausedUntil, now + Span.milliseconds(900))
        events.add(.stutter(node: number, fault: fault), at: now + Span.seconds(1))
    }

    func endSlowness(of number: Int) {
        note("node \(nodes[number].id) is fast again")
        progress.slowPeriods[number] = nil
        nodes[number].syncDelay = 0
        network.lossyNodes.remove(number)
    }

    func recordDisturbance(of number: Int, by fault: Fault) {
        progress.faultyUntil[number] = max(progress.faultyUntil[number] ?? 0, now + fault.lasts)
        progress.disturbedAt = now
    }

    func recordProgress(of operation: Client.ClientOperation) {
        if now - operation.submittedAt < Self.fastWriteTime { progress.lastFastWrite = now }
    }

    /// Checks which nodes are reported as impaired, and that a healthy majority makes progress.
    func checkProgress() throws(Violation) {
        guard !isHealed else { return }
        events.add(.checkProgress, at: now + Span.milliseconds(500))
        let healthy = present.filter { number in
            guard let end = progress.faultyUntil[number] else { return true }
            return end + Self.catchUpTime < now
        }
        if 2 * healthy.count <= present.count {
            progress.disturbedAt = now
            progress.hasLostMajority = true
        }
        try checkImpairments()
        for number in present where !healthy.contains(number) { progress.lastReads[number] = now }
        guard now - progress.disturbedAt >= Self.reactionTime else { return }
        if !progress.slowPeriods.isEmpty { report.slowNodeChecks += 1 }
        for history in histories {
            guard let leader = history.leader?.replica,
                let period = progress.slowPeriods[leader.machine]
            else { continue }
            throw Violation(
                "a slow leader hands over to a healthy majority",
                "\(leader) leads \(history.partition), but its node has been slow for "
                    + Span.text(now - period.lowerBound)
            )
        }
        let lastRead = healthy.map { progress.lastReads[$0] ?? 0 }.min() ?? now
        guard now - min(lastRead, progress.lastFastWrite) > Self.progressInterval else { return }
        throw Violation(
            "a healthy majority makes progress",
            "at \(Span.text(now)), the last fast write was at \(Span.text(progress.lastFastWrite)), "
                + "and one of the nodes \(healthy.map { nodes[$0].id }) last confirmed a read at "
                + Span.text(lastRead)
        )
    }

    private func checkImpairments() throws(Violation) {
        for node in nodes {
            let impaired = node.process?.node.impairments.keys.sorted() ?? []
            let hadFaults = impaired.allSatisfy { progress.faultyUntil[Int($0.raw) - 1] != nil }
            if hadFaults || progress.hasLostMajority, 2 * impaired.count < present.count {
                continue
            }
            throw Violation(
                "only a minority of nodes with faults is impaired",
                "node \(node.id) considers the nodes \(impaired) impaired"
            )
        }
    }
}
