import Homeserver
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries
import Raft

/// The steps of the simulated machines and their effects on the rest of the cluster.
extension Simulation {
    /// The time that a sleeping thread takes to wake up after input arrives, in nanoseconds.
    private static var wakeUp: ClosedRange<UInt64> { 20_000...120_000 }

    func start(_ number: Int) throws {
        let node = nodes[number]
        guard !node.isUp, node.state.isPresent, !node.disk.isFull else { return }
        guard now >= node.diskHangsUntil else {
            return events.add(.start(node: number), at: node.diskHangsUntil)
        }
        let corruption =
            node.disk.corruptRows.isEmpty ? "" : " with corrupt rows: \(node.disk.corruptRows)"
        note("node \(node.id) is starting\(corruption)")
        try checkMembers(on: node.disk)
        node.disk.markCorruptLogEnds()
        report.restarts += 1
        do {
            try node.start(
                cluster,
                RandomStreams(options.seed, .secrets, UInt64(number) << 32 | node.processEpoch),
                peers: present.filter { $0 != number }.map { nodes[$0].id },
                awaySeconds: options.awaySeconds,
                snapshots: options.snapshots
            )
        } catch let error as UnsupportedFormat {
            return try end(number, because: error)
        } catch {
            throw Violation("a node starts from any disk state", "node \(node.id): \(error)")
        }
        try node.disk.noteDurableWrites()
        for finding in node.process?.stepped.findings ?? [] {
            note("node \(node.id) checked \(finding.partition) at startup: \(finding.result)")
        }
        wake(number)
        scheduleLivenessCheck(number)
    }

    /// Cuts the power of a machine. This can happen between any two steps.
    func crash(_ number: Int) throws {
        let node = nodes[number]
        try halt(number, keeping: diskRandom.below(node.disk.unsyncedCount + 1))
        note("node \(node.id) lost power")
    }

    /// Ends a process and preserves only the first `kept` of its unsynced writes.
    func halt(_ number: Int, keeping kept: Int) throws {
        let node = nodes[number]
        settleDiscard(at: node)
        try node.crash(keeping: kept)
        recovery.halted.insert(number)
        try checkHardStates(of: node)
        try checkSnapshots(on: node)
        // Sometimes the machine is still reachable and refuses connections, so peers learn of the
        // exit immediately.
        for other in nodes.indices where now.isMultiple(of: 2) && other != number {
            nodes[other].process?.stepped.node.recordExit(of: node.id)
            scheduleLivenessCheck(other)
        }
        for client in population.clients where client.syncClient?.node == number {
            events.add(.poll(client: client.number), at: now + Span.milliseconds(500))
        }
        for client in population.clients where client.node == number {
            guard let operation = client.operation, operation.isAtNode else { continue }
            // The client's connection breaks.
            let lost = NodeOutput.Outcome(
                client: client.number,
                attempt: operation.attempt,
                outcome: .outcomeUnknown
            )
            events.add(.response(lost), at: now + Span.milliseconds(1))
        }
    }

    // MARK: The host

    /// Schedules an iteration soon, because input has arrived for the node.
    func wake(_ number: Int) {
        schedule(number, at: max(now, nodes[number].busyUntil) + machineRandom.within(Self.wakeUp))
    }

    private func schedule(_ number: Int, at time: UInt64) {
        let node = nodes[number]
        guard node.isUp, time < node.nextIteration ?? .max else { return }
        node.nextIteration = time
        events.add(.iteration(node: number, epoch: node.processEpoch), at: time)
    }

    func runIteration(_ number: Int, _ epoch: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.processEpoch == epoch, node.nextIteration == now
        else { return }
        node.nextIteration = nil
        guard now >= node.pausedUntil else { return schedule(number, at: node.pausedUntil) }
        guard now >= node.schedulerHangsUntil else {
            // Poll, because the hang ends early when all faults are healed.
            return schedule(number, at: min(node.schedulerHangsUntil, now + Span.milliseconds(500)))
        }
        report.iterations += 1
        guard try runStep(number, process.stepped.pass) else { return }
        try take(process.takeOutput(), from: number)
        node.busyUntil = now + machineRandom.within(20_000...200_000)
        try write(number)
        // The iteration may have discovered peers.
        scheduleLivenessCheck(number)
        let due = process.stepped.due
        schedule(number, at: max(node.busyUntil, due == .zero ? 0 : node.clock.instant(of: due)))
    }

    // MARK: Liveness

    /// Schedules the node's liveness thread, which wakes at its deadline or on input from peers or
    /// the disk.
    private func scheduleLivenessCheck(_ number: Int) {
        let node = nodes[number]
        guard let due = node.process?.stepped.livenessDue, due != .distantFuture else { return }
        let soon = now + machineRandom.within(Self.wakeUp)
        let time = due == .zero ? soon : max(soon, node.clock.instant(of: due))
        guard time < node.nextLivenessCheck ?? .max else { return }
        node.nextLivenessCheck = time
        events.add(.livenessCheck(node: number, epoch: node.processEpoch), at: time)
    }

    func runLivenessCheck(_ number: Int, _ epoch: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.processEpoch == epoch, node.nextLivenessCheck == now
        else { return }
        node.nextLivenessCheck = nil
        guard now >= node.pausedUntil else {
            node.nextLivenessCheck = node.pausedUntil
            events.add(.livenessCheck(node: number, epoch: epoch), at: node.pausedUntil)
            return
        }
        guard try runStep(number, process.stepped.passLiveness) else { return }
        try take(process.takeOutput(), from: number)
        // The check may have requested a probe write and sent its findings to the Raft scheduler.
        try write(number)
        wake(number)
        scheduleLivenessCheck(number)
    }

    /// Checks the output of a node's step against the invariants and delivers it.
    func take(_ output: NodeOutput, from number: Int) throws {
        let node = nodes[number]
        if let failure = output.failure { throw failure }
        guard !isAbandoned(node) else {
            for (receiver, message) in output.messages {
                transmit(message, from: number, to: receiver)
            }
            return
        }
        switch output.serving {
        case .failure(let error)?: throw error
        case .success?:
            note("node \(node.id) is ready")
            node.process?.startReadPath(options.contact, options.syncs)
            if let readPath = node.process?.readPath {
                conversations.counters.append(readPath.service.counters)
            }
            startCopyingFiles(number)
        case nil: break
        }
        // Check the announced commit indexes before recording what the leader itself has applied.
        for case .raft(let partition, let content) in output.messages.lazy.map(\.message)
        where content.kind == .append {
            let slot = slots[partition]
            let disks = nodes.map { $0.disk.durable[slot] }
            try histories[slot].observe(committed: content.commit, in: content.term, disks)
        }
        for (offset, (partition, index)) in output.applied.enumerated() {
            // A replica may apply entries and install a Raft snapshot in one iteration. The rows
            // then belong to the later index.
            let later = output.applied[(offset + 1)...]
            if output.replaced.contains(partition), later.contains(where: { $0.0 == partition }) {
                continue
            }
            let slot = slots[partition]
            let (before, earlierMembers) = (histories[slot].membersSince, histories[slot].members)
            let layout = node.release.layout
            let rows = node.disk.state.digest(of: partition, in: layout)
            try histories[slot].apply(
                // A rebuilt replica starts from the beginning of the log.
                from: index < node.applied[slot] ? .zero : node.applied[slot],
                to: index,
                rows: rows,
                in: layout,
                at: node.id,
                nodes.map { $0.disk.durable[slot] },
                own: number
            )
            try extendReference(slot)
            try references[slot].check(rows: rows, in: layout, at: index, on: node.id)
            node.applied[slot] = index
            if options.recovery != nil {
                let replica = LocalReadHistory.Replica(node: number, slot: slot)
                recovery.applied[replica] = max(recovery.applied[replica] ?? .zero, index)
            }
            if histories[slot].membersSince != before {
                note("members of \(partition): \(histories[slot].members)")
                try checkFilesOfVoters(in: slot)
                try checkDurability(in: slot, after: earlierMembers)
                lastMove = now
                try checkRegionGoal()
            }
        }
        try checkServedState(at: number, isStarting: output.serving != nil)
        for partition in output.diverged { try observeDiscard(of: partition, at: number) }
        for partition in output.replaced where !output.diverged.contains(partition) {
            observeInstallation(of: partition, at: number)
        }
        try checkClosedTimestamps(at: number)
        for read in output.reads { try check(read, at: number) }
        for read in output.localReads { try check(read, at: number) }
        for (receiver, message) in output.messages { try send(message, from: number, to: receiver) }
        for outcome in output.outcomes { events.add(.response(outcome), at: now + clientLatency()) }
        for response in output.deviceResponses {
            try checkToken(response, at: node)
            events.add(.deviceResponse(response), at: now + clientLatency())
        }
        for response in output.syncs { events.add(.sync(response), at: now + clientLatency()) }
        for job in output.jobs {
            let start = now + machineRandom.within(Self.wakeUp)
            events.add(.job(job, node: number, epoch: node.processEpoch), at: start)
        }
        for timer in output.timers {
            let start = now + Span.milliseconds(timer.milliseconds)
            events.add(.job(timer.job, node: number, epoch: node.processEpoch), at: start)
        }
    }

    /// Runs a job of the node's read thread pool.
    func run(_ job: @escaping SimulatedReadPath.Job, _ number: Int, _ epoch: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.processEpoch == epoch else { return }
        guard now >= node.pausedUntil else {
            events.add(.job(job, node: number, epoch: epoch), at: node.pausedUntil)
            return
        }
        job()
        try take(process.takeOutput(), from: number)
    }

    // MARK: Messages

    private func send(_ message: PeerMessage, from number: Int, to receiver: NodeID) throws {
        try observer.levels.check(
            message.requiredLevel,
            of: "a message from node \(nodes[number].id)"
        )
        // A real peer would close the connection.
        guard message.mayComeFrom(nodes[number].id) else {
            throw Violation(
                "a message names the node that sends it",
                "node \(nodes[number].id) sent a message in the name of another node"
            )
        }
        switch message {
        case .raft(let partition, let content):
            try check(content, in: slots[partition], from: nodes[number])
        case .heartbeat(let heartbeat): try check(heartbeat)
        case .latency(let latency) where latency.diskMilliseconds > 1_000:
            nodes[number].slowDiskReportedUntil = now + Span.seconds(10)
        default: break
        }
        transmit(message, from: number, to: receiver)
    }

    private func transmit(_ message: PeerMessage, from number: Int, to receiver: NodeID) {
        let target = Int(receiver.raw) - 1
        guard nodes.indices.contains(target), !losesTail(message, from: number, to: receiver) else {
            return
        }
        let delays = network.send(from: number, to: target, on: message.lane, at: now)
        guard delays.once != nil || delays.again != nil else { return }
        let bytes = message.encoded
        if let once = delays.once { events.add(.arrival(bytes, node: target), at: now + once) }
        if let again = delays.again { events.add(.arrival(bytes, node: target), at: now + again) }
    }

    private func check(_ message: Message, in slot: Int, from node: SimulatedNode) throws {
        try checkFence(message)
        switch message.kind {
        case .append, .heartbeat, .snapshot:
            let before = histories[slot].leader?.replica
            try histories[slot].observe(leader: message.from, in: message.term)
            if histories[slot].leader?.replica != before {
                note("\(message.from) leads \(slots.partitions[slot]) in term \(message.term)")
                lastMove = now
                try checkRegionGoal()
                interruptLeadership(of: message.from.machine)
            }
        default: try histories[slot].justify(message, by: node.disk.durable[slot])
        }
    }

    func arrive(_ bytes: [UInt8], _ number: Int) throws {
        let held = nodes[number].messagesHeldUntil
        guard now >= held else {
            let arrival = held + machineRandom.within(0...Span.milliseconds(3))
            events.add(.arrival(bytes, node: number), at: arrival)
            return
        }
        guard let process = nodes[number].process else { return }
        let message = try PeerMessage(bytes[...], services: [])
        if case .support(.request(let request)) = message {
            let known = nodes[number].receivedFloors[request.from] ?? .zero
            nodes[number].receivedFloors[request.from] = max(known, request.floor)
        }
        process.node.receive(message)
        wake(number)
        scheduleLivenessCheck(number)
    }

    // MARK: The disk

    /// Starts the next write, if the disk is idle and one is pending.
    private func write(_ number: Int) throws {
        let node = nodes[number]
        guard let write = node.process?.stepped.nextWrite() else { return }
        guard try runStep(number, { try node.disk.write(write) }) else { return }
        let time = write.mustSync ? diskTime(node) : Span.microseconds(5)
        events.add(.written(write, node: number, epoch: node.processEpoch), at: now + time)
    }

    private func diskTime(_ node: SimulatedNode) -> UInt64 {
        // A longer delay counts as a hang, which is a separate fault.
        min(options.disk.draw(&diskRandom) * (node.diskIsSlow ? 40 : 1), Span.seconds(1))
            + node.syncDelay
    }

    /// Returns the time at which to retry a completion for a suspended node or a hanging disk, or
    /// nil if it can be delivered now.
    private func heldUp(_ node: SimulatedNode) -> UInt64? {
        let until = max(node.pausedUntil, node.diskHangsUntil)
        // Poll, because the hang ends early when all faults are healed.
        return until > now ? min(until, now + Span.milliseconds(500)) : nil
    }

    func written(_ write: StorageWrite, _ number: Int, _ epoch: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.processEpoch == epoch else { return }
        if let later = heldUp(node) {
            events.add(.written(write, node: number, epoch: epoch), at: later)
            return
        }
        if write.mustSync {
            guard try runStep(number, { try node.disk.sync() }) else { return }
            try checkHardStates(of: node)
            try checkSnapshots(on: node)
            try checkOutboxes()
            for slot in histories.indices {
                try histories[slot].checkElectable(nodes.map { $0.disk.durable[slot] })
            }
        }
        writeWatermark(process.stepped.wrote(write), number)
        try self.write(number)
        wake(number)
        scheduleLivenessCheck(number)
    }

    private func checkHardStates(of node: SimulatedNode) throws {
        for slot in histories.indices where node.disk.durable[slot].loss == nil {
            try histories[slot].store(node.disk.durable[slot].hardState)
        }
    }

    private func writeWatermark(_ entries: [WatermarkEntry], _ number: Int) {
        guard !entries.isEmpty else { return }
        let node = nodes[number]
        events.add(
            .watermarkWritten(entries, node: number, epoch: node.processEpoch),
            at: now + diskTime(node)
        )
    }

    func watermarkWritten(_ entries: [WatermarkEntry], _ number: Int, _ epoch: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.processEpoch == epoch else { return }
        if let later = heldUp(node) {
            events.add(.watermarkWritten(entries, node: number, epoch: epoch), at: later)
            return
        }
        node.disk.storeWatermark(entries)
        writeWatermark(process.stepped.watermarkWritten(), number)
        try write(number)
        wake(number)
    }

    /// Flushes the state store periodically. After a restart, the node replays the entries since
    /// the last flush.
    func flush(_ number: Int) throws {
        events.add(.flush(node: number), at: now + machineRandom.within(options.flushGap))
        let node = nodes[number]
        guard let process = node.process, try runStep(number, { try process.node.flush() }) else {
            return
        }
        try node.disk.copy()
    }
}
