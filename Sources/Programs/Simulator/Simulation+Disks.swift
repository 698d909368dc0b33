import Homeserver
import KeyValue
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Raft

/// Disk faults: lost, corrupt, rejected and hanging writes. They are limited so that the cluster
/// never loses data permanently.
extension Simulation {
    func beginDiskFault(_ fault: Fault, at number: Int) throws {
        let node = nodes[number]
        guard node.isUp, !node.disk.isFull else { return }
        if fault.kind.losesData {
            guard canTolerateLoss(at: number) else { return }
            for slot in histories.indices {
                histories[slot].expectLoss(of: node.disk.durable[slot])
            }
        }
        var effect = FaultEffect.down(node: number)
        switch fault.kind {
        case .corruptEntries:
            note("\(fault) on node \(node.id)")
            try node.disk.corrupt(fault.choice)
            effect = .corrupt(node: number)
            lastNodeWithLoss = number
            // The corruption is found either at a restart or by a read.
            if fault.choice >> 40 & 1 == 0 { try crash(number) }
        case .changedRow: return try changeRow(fault, at: number)
        case .lostDisks:
            note("\(fault) on node \(node.id)")
            try crash(number)
            node.disk.lose()
            lastNodeWithLoss = number
        case .rolledBackDisks:
            guard let copy = rollbackImage(at: number, fault.choice) else {
                return beginDiscard(fault, at: number)
            }
            note("\(fault) on node \(node.id)")
            try crash(number)
            node.disk.rollBack(to: copy)
            // Until its peers report the rollback, the node cannot know that it has lost anything.
            node.served = node.served.map { _ in .zero }
            lastNodeWithLoss = number
        case .fullDisk:
            note("\(fault) on node \(node.id)")
            // In half of the cases the node notices the shortage before writes fail.
            if fault.choice >> 40 & 1 == 0 {
                node.disk.fill()
            } else {
                node.process?.node.updateStorageSpace(.critical)
                if fault.choice >> 41 & 1 == 0,
                    histories.allSatisfy({ $0.members.voters.count > 2 })
                {
                    node.process?.node.pauseReplication(of: Set(slots.partitions))
                    markImpaired(fault.kind, of: number, for: fault.lasts)
                }
            }
            effect = .fullDisk(node: number)
            spaceReturns = now + fault.lasts
        case .fatalDiskHang:
            guard nodes.count > 1, !options.members.isOn else { return }
            note("\(fault) on node \(node.id)")
            hang(number, for: fault.lasts)
            report.faults += 1
            return
        default: preconditionFailure("\(fault.kind) is not a disk fault")
        }
        report.faults += 1
        activeFaults[fault.number] = effect
        events.add(.faultEnds(fault.number), at: now + fault.lasts)
    }

    func endCorruption(at number: Int) throws {
        // No read has found the corruption, so restart the node to make it do so.
        if nodes[number].disk.isCorrupt, nodes[number].isUp { try crash(number) }
        try start(number)
    }

    func endFullDisk(at number: Int) throws {
        let node = nodes[number]
        if node.disk.isFull {
            if node.isUp { try crash(number) }
            node.disk.isFull = false
            try start(number)
        } else {
            node.process?.node.updateStorageSpace(.enough)
            node.process?.node.pauseReplication(of: [])
        }
    }

    /// Returns whether an error is explained by a disk that is full or was full recently.
    func isForSpace(_ error: MatrixError) -> Bool {
        error == .storageFull && now < spaceReturns + Span.seconds(15)
    }

    // MARK: How much a cluster bears

    /// Returns whether a node's disk may lose data now. Only one disk may do so at a time, and the
    /// previous node must have recovered.
    func canTolerateLoss(at number: Int) -> Bool {
        // A node that is joining or leaving temporarily counts towards no majority.
        guard !options.members.isOn, nodes.count > 2, lastNodeWithLoss.map(isRecovered) ?? true
        else {
            return false
        }
        if let regions = options.regions {
            // The same applies while the voters move, and the loss of a region is a second loss.
            guard !regions.losesRegion, clusterOperator.requests.isEmpty, areMembersSettled,
                placementProblem == nil
            else { return false }
        }
        return histories.allSatisfy { history in
            let slot = slots[history.partition]
            // The old configuration also decides until all nodes know that a membership change is
            // complete.
            let areMembersKnown =
                !history.members.isJoint
                && nodes.allSatisfy { $0.applied[slot] >= history.membersSince }
            return areMembersKnown
                && nodes.contains { node in
                    node.id != nodes[number].id && history.isComplete(node.disk.durable[slot])
                }
        }
    }

    /// Returns whether a node has a healthy disk and is a voter in every partition again.
    private func isRecovered(_ number: Int) -> Bool {
        let disk = nodes[number].disk
        guard disk.isHealthy else { return false }
        if let (slot, replica) = nodes[number].discarded, disk.durable[slot].replica == replica {
            return false
        }
        return histories.allSatisfy { $0.isVoter(disk.durable[slots[$0.partition]]) }
    }

    /// Selects an image whose rollback the peers can detect. They detect it by the clock floors
    /// that they have received since, which they keep only in memory.
    private func rollbackImage(at number: Int, _ choice: UInt64) -> NodeDisk.Copy? {
        let disk = nodes[number].disk
        let others = nodes.filter { $0.id != nodes[number].id }
        let isCalm =
            activeFaults.isEmpty
            && nodes.allSatisfy {
                $0.isUp
                    && max(
                        $0.pausedUntil,
                        $0.diskHangsUntil,
                        $0.schedulerHangsUntil,
                        $0.messagesHeldUntil
                    )
                        <= now
            }
        guard isCalm else { return nil }
        let copies = disk.copies.filter { copy in
            copy.floor != disk.foundFloor
                && others.allSatisfy { $0.receivedFloors[nodes[number].id] ?? .zero > copy.floor }
        }
        return copies.isEmpty ? nil : copies[Int(choice >> 41 % UInt64(copies.count))]
    }

    // MARK: Disks that hang

    func hang(_ number: Int, for span: UInt64) {
        let node = nodes[number]
        if node.diskHangsUntil <= now { node.diskHangsSince = now }
        node.diskHangsUntil = max(node.diskHangsUntil, now + span)
        for deadline in [Self.stepDownDeadline, Self.exitDeadline] where span > deadline {
            events.add(
                .hanging(node: number, epoch: node.processEpoch, since: now),
                at: now + deadline
            )
        }
    }

    /// A leader steps down after 2 s, and its followers have learnt of that by this deadline.
    private static var stepDownDeadline: UInt64 { Span.seconds(5) }
    private static var exitDeadline: UInt64 { Span.seconds(23) }

    /// Checks that a node whose disk has hung since `since` has stepped down and, eventually,
    /// exited.
    func checkHanging(_ number: Int, _ epoch: UInt64, since: UInt64) throws {
        let node = nodes[number]
        // A suspended process cannot have noticed the hang.
        guard let process = node.process, node.processEpoch == epoch, node.diskHangsUntil > now,
            node.pausedUntil < since, nodes.count > 1, !options.members.isOn
        else { return }
        // A node keeps leading while the disks of its peers are about as slow.
        let isShared = nodes.contains { $0 !== node && $0.slowDiskReportedUntil > now }
        // A hung scheduler cannot step down. `checkSchedulerHanging` covers that case.
        if node.schedulerHangsUntil < since, !isShared,
            let led = process.stepped.partitionStatuses().first(where: \.isLeader)
        {
            throw Violation(
                "a node with a hung disk gives up leadership",
                "node \(node.id) leads \(led.partition), but its disk has hung for "
                    + Span.text(now - since)
            )
        }
        if now - since >= Self.exitDeadline {
            throw Violation(
                "a node exits after its disk hangs for 20 s",
                "node \(node.id) is running, but its disk has hung for \(Span.text(now - since))"
            )
        }
    }

    // MARK: Hosts that hang

    func hangScheduler(of number: Int, for span: UInt64) {
        let node = nodes[number]
        if node.schedulerHangsUntil <= now { node.schedulerHangsSince = now }
        node.schedulerHangsUntil = max(node.schedulerHangsUntil, now + span)
        for deadline in [Self.supportDeadline, Self.exitDeadline] where span > deadline {
            events.add(
                .schedulerHanging(node: number, epoch: node.processEpoch, since: now),
                at: now + deadline
            )
        }
    }

    /// A node requests support for 5 s, the last request may be delayed, and granted support lasts
    /// for 1.5 s.
    private static var supportDeadline: UInt64 { Span.seconds(12) }

    /// Checks that a node whose Raft scheduler has hung since `since` has lost all support and,
    /// eventually, exited.
    func checkSchedulerHanging(_ number: Int, _ epoch: UInt64, since: UInt64) throws {
        let node = nodes[number]
        guard node.isUp, node.processEpoch == epoch, node.schedulerHangsUntil > now,
            node.pausedUntil < since,
            nodes.count > 1, !options.members.isOn
        else { return }
        let supporter = nodes.first { other in
            max(other.pausedUntil, other.messagesHeldUntil) < since
                && other.process?.stepped.supported.contains(node.id) == true
        }
        if let supporter {
            throw Violation(
                "a node with a hung scheduler loses all liveness support",
                "node \(supporter.id) supports node \(node.id), whose scheduler has hung for "
                    + Span.text(now - since)
            )
        }
        if now - since >= Self.exitDeadline {
            throw Violation(
                "a node exits after its scheduler hangs for 20 s",
                "node \(node.id) is running, but its scheduler has hung for "
                    + Span.text(now - since)
            )
        }
    }

    // MARK: Processes that end

    /// Runs one step of a process. Returns false if the process exited with an expected error, in
    /// which case a restart is scheduled.
    func runStep(_ number: Int, _ step: () throws -> Void) throws -> Bool {
        do {
            try step()
            try nodes[number].disk.noteDurableWrites()
            return true
        } catch let violation as Violation {
            throw violation
        } catch {
            try end(number, because: error)
            return false
        }
    }

    /// Ends a process that has failed, and checks that a fault explains the error.
    func end(_ number: Int, because error: any Error) throws {
        let node = nodes[number]
        switch error {
        case is DiskStalled where hasHung(node.diskHangsSince, node.diskHangsUntil): break
        case is SchedulerStalled where hasHung(node.schedulerHangsSince, node.schedulerHangsUntil):
            break
        case let past as RolledBackDisks where node.disk.isRolledBack:
            node.disk.disown(past, seconds: UInt32(node.clock.time.wall().milliseconds / 1_000))
        case let error as StoreError where error.code == .noSpace && node.disk.isFull: break
        case is UnsupportedFormat: break
        default:
            throw Violation("a node exits only for an expected reason", "node \(node.id): \(error)")
        }
        note("node \(node.id) exited: \(error)")
        try halt(number, keeping: diskRandom.below(node.disk.unsyncedCount + 1))
        if let error = error as? UnsupportedFormat { try upgrade(node, stoppedBy: error) }
        // A supervisor restarts the process after a short delay, and the restart needs a writable
        // disk.
        let next = now + diskRandom.within(Span.milliseconds(500)...Span.seconds(2))
        if !node.disk.isFull { events.add(.start(node: number), at: next) }
    }

    private func hasHung(_ since: UInt64, _ until: UInt64) -> Bool {
        min(now, until) >= since + Span.seconds(19)
    }
}

extension Fault.Kind {
    var isDiskFault: Bool {
        switch self {
        case .corruptEntries, .lostDisks, .rolledBackDisks, .fullDisk, .fatalDiskHang, .changedRow:
            true
        default: false
        }
    }

    var losesData: Bool {
        switch self {
        case .corruptEntries, .lostDisks, .rolledBackDisks, .changedRow: true
        default: false
        }
    }
}
