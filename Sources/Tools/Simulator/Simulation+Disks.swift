import Homeserver
import KeyValue
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Raft

/// What disks do to a cluster: they lose, change or refuse what is stored, or answer no more. Never so much
/// at once that something would be gone for good.
extension Simulation {
    func beginDiskFault(_ fault: Fault, at number: Int) throws {
        let node = nodes[number]
        guard node.isUp, !node.disk.isFull else { return }
        if fault.kind.losesData {
            guard canBearLoss(at: number) else { return }
            for place in histories.indices {
                histories[place].expectLoss(of: node.disk.durable[place])
            }
        }
        var effect = FaultEffect.down(node: number)
        switch fault.kind {
        case .damagedRecords:
            note("\(fault) at node \(node.id)")
            try node.disk.damage(fault.choice)
            effect = .damaged(node: number)
            wounded = number
            // A start finds it, or somebody who reads.
            if fault.choice >> 40 & 1 == 0 { try crash(number) }
        case .lostDisks:
            note("\(fault) of node \(node.id)")
            try crash(number)
            node.disk.lose()
            wounded = number
        case .rolledBackDisks:
            guard let copy = copyToGoBackTo(at: number, fault.choice) else { return }
            note("\(fault) of node \(node.id)")
            try crash(number)
            node.disk.goBack(to: copy)
            wounded = number
        case .fullDisk:
            note("\(fault) at node \(node.id)")
            // Some notice in time.
            if fault.choice >> 40 & 1 == 0 {
                node.disk.fill()
            } else {
                node.process?.node.note(.critical)
            }
            effect = .fullDisk(node: number)
            spaceReturns = now + fault.lasts
        case .deadDisk:
            guard nodes.count > 1, !options.members.isOn else { return }
            note("\(fault) at node \(node.id)")
            hang(number, for: fault.lasts)
            report.faults += 1
            return
        default: preconditionFailure("\(fault.kind) is no fault of a disk")
        }
        report.faults += 1
        underWay[fault.number] = effect
        events.add(.faultEnds(fault.number), at: now + fault.lasts)
    }

    func endDamage(at number: Int) throws {
        // Nobody has read it: the next start finds it at last.
        if nodes[number].disk.isDamaged, nodes[number].isUp { try crash(number) }
        try start(number)
    }

    func endShortage(at number: Int) throws {
        let node = nodes[number]
        if node.disk.isFull {
            if node.isUp { try crash(number) }
            node.disk.isFull = false
            try start(number)
        } else {
            node.process?.node.note(.enough)
        }
    }

    /// Whether a refusal is one for want of space that somebody has, or had a moment ago.
    func isForSpace(_ error: MatrixError) -> Bool {
        error == .storageFull && now < spaceReturns + Span.seconds(15)
    }

    // MARK: How much a cluster bears

    /// One disk at a time may lose something, and the next only after the last node is whole again.
    private func canBearLoss(at number: Int) -> Bool {
        // Somebody who is on the way in or out counts for nobody's majority for a while.
        guard !options.members.isOn, nodes.count > 2, wounded.map(isWhole) ?? true else {
            return false
        }
        return histories.allSatisfy { history in
            let place = places[history.partition]
            // Until the others know that a change of members is over, the old ones decide as well.
            let areMembersKnown =
                !history.members.isJoint
                && nodes.allSatisfy { $0.applied[place] >= history.membersSince }
            return areMembersKnown
                && nodes.contains { node in
                    node.id != nodes[number].id && history.isComplete(node.disk.durable[place])
                }
        }
    }

    /// Whether a node votes again everywhere, and has all that it ought to.
    private func isWhole(_ number: Int) -> Bool {
        let disk = nodes[number].disk
        guard disk.isSound else { return false }
        return histories.allSatisfy { $0.isVoter(disk.durable[places[$0.partition]]) }
    }

    /// Others notice disks of the past by what they were told since, and remember it while they are up.
    private func copyToGoBackTo(at number: Int, _ choice: UInt64) -> NodeDisk.Copy? {
        let disk = nodes[number].disk
        let others = nodes.filter { $0.id != nodes[number].id }
        let isCalm =
            underWay.isEmpty
            && nodes.allSatisfy {
                $0.isUp
                    && max($0.pausedUntil, $0.diskHangsUntil, $0.hostHangsUntil, $0.mailHeldUntil)
                        <= now
            }
        guard isCalm else { return nil }
        let copies = disk.copies.filter { copy in
            copy.floor != disk.foundFloor
                && others.allSatisfy { $0.heardFloors[nodes[number].id] ?? .zero > copy.floor }
        }
        return copies.isEmpty ? nil : copies[Int(choice >> 41 % UInt64(copies.count))]
    }

    // MARK: Disks that hang

    func hang(_ number: Int, for span: UInt64) {
        let node = nodes[number]
        if node.diskHangsUntil <= now { node.diskHangsSince = now }
        node.diskHangsUntil = max(node.diskHangsUntil, now + span)
        for patience in [Self.leadPatience, Self.lifePatience] where span > patience {
            events.add(.hanging(node: number, life: node.life, since: now), at: now + patience)
        }
    }

    /// A leader gives up after 2 s, and its followers have heard of it by then.
    private static var leadPatience: UInt64 { Span.seconds(5) }
    private static var lifePatience: UInt64 { Span.seconds(23) }

    /// A disk has done nothing since.
    func checkHanging(_ number: Int, _ life: UInt64, since: UInt64) throws {
        let node = nodes[number]
        // A process that stood still has learned nothing.
        guard let process = node.process, node.life == life, node.diskHangsUntil > now,
            node.pausedUntil < since, nodes.count > 1, !options.members.isOn
        else { return }
        if let led = process.stepped.pictures().first(where: \.isLeader) {
            throw Violation(
                "whose disk hangs leads nothing",
                "node \(node.id) leads \(led.partition); its disk has done nothing for "
                    + Span.text(now - since)
            )
        }
        if now - since >= Self.lifePatience {
            throw Violation(
                "whose disk hangs for 20 s ends",
                "node \(node.id) is up; its disk has done nothing for \(Span.text(now - since))"
            )
        }
    }

    // MARK: Hosts that hang

    func hangHost(of number: Int, for span: UInt64) {
        let node = nodes[number]
        if node.hostHangsUntil <= now { node.hostHangsSince = now }
        node.hostHangsUntil = max(node.hostHangsUntil, now + span)
        for patience in [Self.supportPatience, Self.lifePatience] where span > patience {
            events.add(
                .hostHanging(node: number, life: node.life, since: now),
                at: now + patience
            )
        }
    }

    /// A node asks for support for 5 s, the last request may take a while, and what it gets lasts for 1.5 s.
    private static var supportPatience: UInt64 { Span.seconds(12) }

    /// A host has done nothing since.
    func checkHostHanging(_ number: Int, _ life: UInt64, since: UInt64) throws {
        let node = nodes[number]
        guard node.isUp, node.life == life, node.hostHangsUntil > now, node.pausedUntil < since,
            nodes.count > 1, !options.members.isOn
        else { return }
        let fooled = nodes.first { other in
            max(other.pausedUntil, other.mailHeldUntil) < since
                && other.process?.stepped.supported.contains(node.id) == true
        }
        if let fooled {
            throw Violation(
                "whose host hangs is taken for alive by nobody",
                "node \(fooled.id) supports node \(node.id), whose host has done nothing for "
                    + Span.text(now - since)
            )
        }
        if now - since >= Self.lifePatience {
            throw Violation(
                "whose host hangs for 20 s ends",
                "node \(node.id) is up; its host has done nothing for \(Span.text(now - since))"
            )
        }
    }

    // MARK: Processes that end

    /// Has a process take a step. False: it ended over that, as it should, and is started again.
    func goesOn(_ number: Int, _ step: () throws -> Void) throws -> Bool {
        do {
            try step()
            return true
        } catch let violation as Violation {
            throw violation
        } catch {
            try end(number, because: error)
            return false
        }
    }

    private func end(_ number: Int, because error: any Error) throws {
        let node = nodes[number]
        switch error {
        case is DiskStalled where hasHung(node.diskHangsSince, node.diskHangsUntil): break
        case is HostStalled where hasHung(node.hostHangsSince, node.hostHangsUntil): break
        case let past as RolledBackDisks where node.disk.isOfPast:
            node.disk.disown(past, seconds: UInt32(node.clock.time.wall().milliseconds / 1_000))
        case let error as StoreError where error.code == .noSpace && node.disk.isFull: break
        default:
            throw Violation("a process ends for good reasons only", "node \(node.id): \(error)")
        }
        note("the process of node \(node.id) ends: \(error)")
        try halt(number, keeping: disks.below(node.disk.unsyncedCount + 1))
        // Whoever looks after it waits a moment, and a start needs the disk.
        let next = now + disks.within(Span.milliseconds(500)...Span.seconds(2))
        if !node.disk.isFull { events.add(.start(node: number), at: next) }
    }

    private func hasHung(_ since: UInt64, _ until: UInt64) -> Bool {
        min(now, until) >= since + Span.seconds(19)
    }
}

extension Fault.Kind {
    var isOfDisk: Bool {
        switch self {
        case .damagedRecords, .lostDisks, .rolledBackDisks, .fullDisk, .deadDisk: true
        default: false
        }
    }

    var losesData: Bool {
        switch self {
        case .damagedRecords, .lostDisks, .rolledBackDisks: true
        default: false
        }
    }
}
