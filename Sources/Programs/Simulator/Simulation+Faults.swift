import Primitives

/// A one-way network link between two nodes.
struct DirectedLink {
    let from: Int
    let to: Int
    init(_ from: Int, _ to: Int) {
        self.from = from
        self.to = to
    }
}

/// The state that must be undone when a fault ends.
enum FaultEffect {
    case down(node: Int)
    case cuts([DirectedLink])
    case slowDisk(node: Int)
    case slowNode(node: Int)
    case clockSkew(node: Int)
    case clocksAhead
    case slowLinks(node: Int)
    case leaderChurn(count: UInt64, cut: [DirectedLink])
    case draining(node: Int)
    case corrupt(node: Int)
    case fullDisk(node: Int)
    case discarded(node: Int)
}

extension Simulation {
    func begin(_ fault: Fault) throws {
        // Until the peers have detected a rollback, only they know what the node had acknowledged.
        guard !nodes.contains(where: \.disk.isRolledBack) else { return }
        // A recovery can end the fault phase early.
        guard options.recovery == nil || !isHealed else { return }
        let target = victim(of: fault)
        guard !Fault.Kind.upgrading.contains(fault.kind) else {
            return try beginUpgradeFault(fault, preferring: target)
        }
        guard !fault.kind.isDiskFault else {
            let before = report.faults
            try beginDiskFault(fault, at: target)
            // The other disk faults end the process, and a new process does not trust its local
            // state without confirmation.
            let keepsRunning = [.corruptEntries, .fatalDiskHang].contains(fault.kind)
            if keepsRunning, report.faults > before {
                markImpaired(fault.kind, of: target, for: fault.lasts)
            }
            return
        }
        let node = nodes[target]
        var effect: FaultEffect?
        switch fault.kind {
        case .crash, .longOutage:
            guard node.isUp else { return }
            note("\(fault) on node \(node.id)")
            try crash(target)
            // The state store is disposable. The node rebuilds it from its Raft snapshots and logs.
            if fault.choice >> 44 & 3 == 0, node.disk.isHealthy { node.disk.state.lose() }
            effect = .down(node: target)
        case .isolation: effect = cut(links(between: [target], and: others(than: target)))
        case .outboundIsolation: effect = cut(others(than: target).map { DirectedLink(target, $0) })
        case .networkPartition:
            let side = nodes.indices.filter { fault.choice >> UInt64($0) & 1 == 1 }
            effect = cut(links(between: side, and: Array(nodes.indices)))
        case .regionCut:
            effect = cut(links(between: machines(inRegionOf: target), and: Array(nodes.indices)))
            // A node that starts during a long cut serves without a leader.
            if fault.lasts > Span.seconds(7), fault.choice >> 44 & 1 == 0, node.isUp {
                try crash(target)
                try start(target)
            }
        case .brokenLink, .brokenRegionLink:
            let isRegional = fault.kind == .brokenRegionLink
            let near = isRegional ? machines(inRegionOf: target) : [target]
            let candidates = present.filter { !near.contains($0) }
            guard !candidates.isEmpty else { return }
            let other = candidates[Int(fault.choice & 0xFF) % candidates.count]
            let far = isRegional ? machines(inRegionOf: other) : [other]
            note("node \(node.id) lost its link to node \(nodes[other].id)")
            effect = cut(links(between: near, and: far))
        case .regionLoss: guard try destroyRegion(of: target, fault) else { return }
        case .pause: node.pausedUntil = now + fault.lasts
        case .hungDisk: hang(target, for: fault.lasts)
        case .hungScheduler: hangScheduler(of: target, for: fault.lasts)
        case .slowDisk:
            node.diskIsSlow = true
            effect = .slowDisk(node: target)
        case .degradedDisk, .stuttering, .packetLoss:
            effect = slowDown(target, fault)
            if effect == nil { return }
        case .clockSkew:
            // The offset is up to two seconds in either direction.
            node.clock.setDate(offMilliseconds: Int64(fault.choice % 4_000) - 2_000)
            effect = .clockSkew(node: target)
        case .clocksAhead:
            // The offset is longer than the time allowed for recovery, and shorter than the
            // retention of command results.
            let minutes = Int64(4 + fault.choice % 5)
            for node in nodes { node.clock.setDate(offMilliseconds: minutes * 60_000) }
            effect = .clocksAhead
        case .slowLinks:
            for other in others(than: target) {
                network.slow(from: target, to: other, by: Span.milliseconds(fault.choice % 300))
            }
            effect = .slowLinks(node: target)
        case .delayedMessages: node.messagesHeldUntil = now + fault.lasts
        case .leaderChurn: effect = .leaderChurn(count: 0, cut: [])
        case .joining: join(fault)
        case .drain: effect = drain(target, fault)
        case .removal: remove(target, fault)
        case .corruptEntries, .lostDisks, .rolledBackDisks, .fullDisk, .fatalDiskHang, .upgrade,
            .downgrade, .finalization, .changedRow:
            preconditionFailure("a disk fault or upgrade reached the general fault handler")
        }
        if ![.crash, .longOutage, .joining].contains(fault.kind) {
            note("\(fault) on node \(node.id)")
        }
        markImpaired(fault.kind, of: target, for: fault.lasts)
        recordDisturbance(of: target, by: fault)
        report.faults += 1
        guard let effect else { return }
        activeFaults[fault.number] = effect
        events.add(.faultEnds(fault.number), at: now + fault.lasts)
    }

    func end(_ number: Int) throws {
        guard let effect = activeFaults.removeValue(forKey: number) else { return }
        switch effect {
        case .down(let node): try start(node)
        case .cuts(let links):
            for link in links { network.heal(from: link.from, to: link.to) }
            note("network links were restored")
        case .leaderChurn(_, let links):
            for link in links { network.heal(from: link.from, to: link.to) }
        case .draining(let node): endDraining(node, faults[number - 1])
        case .slowDisk(let node): nodes[node].diskIsSlow = false
        case .slowNode(let node): endSlowness(of: node)
        case .clockSkew(let node): nodes[node].clock.setDate(offMilliseconds: 0)
        case .clocksAhead: for node in nodes { node.clock.setDate(offMilliseconds: 0) }
        case .slowLinks(let node):
            for other in others(than: node) { network.slow(from: node, to: other, by: 0) }
        case .corrupt(let node): try endCorruption(at: node)
        case .fullDisk(let node): try endFullDisk(at: node)
        case .discarded(let node):
            guard nodes[node].isUp else { return }
            try crash(node)
            try start(node)
        }
    }

    /// Applies the active `leaderChurn` faults to a node that is about to announce its leadership.
    func interruptLeadership(of leader: Int) {
        for number in activeFaults.keys.sorted() {
            guard case .leaderChurn(let count, let last)? = activeFaults[number] else { continue }
            activeFaults[number] = .leaderChurn(count: count + 1, cut: last)
            switch faults[number - 1].choice >> (2 * count % 64) & 3 {
            case 0: continue
            case 1: cutOff(leader, by: number)
            default:
                // Let some of the leader's first messages arrive.
                let delay = options.network.delay.draw(&machineRandom) * machineRandom.within(1...4)
                events.add(.leadershipEnds(node: leader, fault: number), at: now + delay)
            }
        }
    }

    /// Isolates the latest leader and reconnects the previous one.
    func cutOff(_ leader: Int, by number: Int) {
        guard case .leaderChurn(let count, let last)? = activeFaults[number] else { return }
        for link in last { network.heal(from: link.from, to: link.to) }
        let isolating = links(between: [leader], and: others(than: leader))
        for link in isolating { network.cut(from: link.from, to: link.to, at: now) }
        activeFaults[number] = .leaderChurn(count: count, cut: isolating)
        note("node \(nodes[leader].id) was isolated just after its election")
    }

    private func cut(_ links: [DirectedLink]) -> FaultEffect {
        for link in links { network.cut(from: link.from, to: link.to, at: now) }
        return .cuts(links)
    }

    /// Returns the links in both directions between `side` and those of `rest` that are not in it.
    func links(between side: [Int], and rest: [Int]) -> [DirectedLink] {
        rest.filter { !side.contains($0) }.flatMap { other in
            side.flatMap { [DirectedLink($0, other), DirectedLink(other, $0)] }
        }
    }

    private func others(than node: Int) -> [Int] { nodes.indices.filter { $0 != node } }

    /// Selects the node that a fault affects. Faults are most disruptive on leaders.
    private func victim(of fault: Fault) -> Int {
        let slot = Int(fault.choice >> 32) % histories.count
        if fault.seeksLeader, let leader = histories[slot].leader?.replica.node {
            return Int(leader.raw) - 1
        }
        let present = present
        return present[Int(fault.choice >> 8 & 0xFFFF) % present.count]
    }
}
