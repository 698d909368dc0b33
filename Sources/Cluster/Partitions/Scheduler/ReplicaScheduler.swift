import Homeserver
import KeyValue
import MatrixModel
import MessageLog
package import Primitives
import Projections
import Raft
import RaftSnapshots

/// The Raft scheduler: a deterministic state machine that runs all replicas of a node.
///
/// Each iteration drains the inputs, steps the replicas, merges their writes and returns the
/// output. It is a value type, so the simulator runs the same code.
package struct ReplicaScheduler: Sendable {
    private var replicas = ReplicaTable()
    let settings: SchedulerSettings
    private var touched = SortedPartitions()
    private var nextBatch: UInt64 = 1
    /// The log batches that are not yet durable, in order.
    private var inFlight: [InFlightBatch] = []
    /// The partitions that have buffered receipts or held commands.
    var holding = SortedPartitions()
    var sharing: CommitSharing
    /// The partitions whose followers will learn of a new commit index with the next append.
    private var unannouncedCommits: Set<PartitionID> = []
    /// The logs to trim in this iteration.
    private var trims: [(partition: PartitionID, through: LogIndex, token: UInt64)] = []
    private(set) var tick: UInt64 = 0
    /// The last tick at which the node had work or peers.
    var activeTick: UInt64 = 0
    /// The requests in flight between this node and the leaders or clients of other nodes.
    var requests = PeerRequests()
    var reads = ReadRounds()
    /// The tokens under which local and remote leaders respond to the scheduler.
    var numbers: ResponseTokens
    /// The state of membership changes, including the replicas that this node still lacks.
    var membership = Membership()
    /// The partitions led here that have lagging followers. One of them reads entries for its
    /// followers in each iteration.
    private var catchingUp: [PartitionID] = []
    /// The partitions whose rows were output by the last iteration.
    private var unwritten: [PartitionID] = []
    private var acceptsProposals = true
    private(set) var space = StorageSpace.enough
    private var awaiting: [(partitions: [PartitionID], token: UInt64)] = []
    /// The partitions that have no replica here because their local data is corrupt.
    private var outOfService: Set<PartitionID> = []
    /// The pending output of replicas that went out of service since the last check.
    private var retired = SchedulerOutput()
    private var floor: ClockFloorTracker
    var knownTime: KnownTime
    /// The latest timestamp of all entries applied on this node.
    private var settled = HybridTimestamp.zero
    var peerTracker = PeerTracker()
    var snapshots = SnapshotCoordinator()
    var recovery = RecoveryTracker()
    /// Whether a replica or the control partition has changed since `updateApplyLimits`.
    var areApplyLimitsStale = false
    /// The partitions that store no new entries here, for lack of disk space.
    private var paused: Set<PartitionID> = []
    /// The highest feature level that the cluster is known to have reached.
    package internal(set) var featureLevel: FeatureLevel

    /// - Parameter floor: The node's stored clock floor.
    /// - Parameter numbers: The tokens under which other nodes respond. No other scheduler or boot
    ///   may issue them.
    package init(
        settings: SchedulerSettings = SchedulerSettings(),
        floor: HybridTimestamp = .zero,
        numbers: ResponseTokens = ResponseTokens(bootEpoch: 0).forScheduler,
        snapshotStores: SnapshotStores? = nil
    ) {
        snapshots.stores = snapshotStores
        self.settings = settings
        featureLevel = settings.release.levels.lowerBound
        #if PLANTED_BUGS
        if PlantedBug.levelAssumed.isActive { featureLevel = settings.release.levels.upperBound }
        #endif
        self.numbers = numbers
        sharing = CommitSharing(settings)
        self.floor = ClockFloorTracker(floor)
        knownTime = KnownTime(floor: floor)
    }

    /// The partitions of which this node has a replica, in sorted order.
    var partitions: [PartitionID] { replicas.ids }

    func hasReplica(of partition: PartitionID) -> Bool { replicas.contains(partition) }

    package mutating func add(_ replica: PartitionReplica) {
        touched.insert(replica.id)
        replicas.add(replica, as: replica.id)
        areApplyLimitsStale = true
        with(replica.id) { [acceptsProposals, space, snapshots, settings, featureLevel, paused] in
            ($0.release, $0.featureLevel) = (settings.release, featureLevel)
            if $0.id.hasRaftSnapshots { $0.snapshotLayout = snapshots.stores?.layout }
            $0.raft.acceptsProposals = acceptsProposals
            $0.raft.acceptsEntries = !paused.contains($0.id)
            $0.decider.space = space
        }
    }

    /// Sets the partitions whose followers on this node store no new entries.
    package mutating func pauseReplication(of partitions: Set<PartitionID>) {
        paused = partitions
        for id in replicas.ids { with(id) { $0.raft.acceptsEntries = !partitions.contains(id) } }
    }

    /// Marks a partition as out of service on this node. Its commands are rejected, and nothing
    /// waits for it.
    package mutating func refuse(_ fault: PartitionFault) {
        outOfService.insert(fault.partition)
        retired.faults.append(fault)
    }

    /// Starts an election as soon as this replica may.
    package mutating func campaign(_ partition: PartitionID) {
        with(partition) { $0.campaign(.wanted) }
        touched.insert(partition)
    }

    /// Starts an election if this replica is the only voter, since no other replica could.
    package mutating func campaignIfAlone(_ partition: PartitionID) {
        with(partition) { $0.campaign(.wantedIfAlone) }
        touched.insert(partition)
    }

    package mutating func isReady(_ partition: PartitionID) -> Bool {
        with(partition) { $0.isReady } ?? false
    }

    /// Returns whether this node can serve reads and commands for a partition: the replica leads,
    /// or has everything that its leader is known to have committed.
    mutating func isServing(_ partition: PartitionID) throws -> Bool {
        if outOfService.contains(partition) {
            // Nothing can be served without a vital partition, so wait if it is being fetched from
            // peers.
            return !PartitionFault.isVital(partition) || membership.awaited[partition] == nil
        }
        if startsWithoutLeader(partition) { return true }
        return try with(partition) { try $0.isServing } ?? false
    }

    /// Runs one iteration. The rows of the previous iteration must have been written.
    ///
    /// - Parameter entropy: 32 fresh random bytes.
    /// - Throws: Only if the node must stop because its log or state store cannot be trusted,
    ///   or contains an `UnsupportedFormat`.
    package mutating func run(
        _ inputs: [SchedulerInput],
        now: WallTime,
        entropy: [UInt8] = []
    ) throws -> SchedulerOutput {
        var output = SchedulerOutput()
        var reading = ClockReading(wallTime: now, tick: tick, entropy: entropy)
        correctTime(&reading)
        membership.seconds = UInt32(truncatingIfNeeded: now.milliseconds / 1_000)
        try readFeatureLevel()
        let written = unwritten
        unwritten.removeAll(keepingCapacity: true)
        if written.contains(.keys) { carryClockOfKeys() }
        if written.contains(.control) { noteControlChange() }
        for id in written {
            touched.insert(id)
            // Deferred commands run before new ones.
            let keysArrived = try with(id) { try $0.becomeVisible() } ?? false
            try retry(id, keysArrived: keysArrived, reading, &output)
        }
        if written.contains(.keys) {
            // Commands that wait for a key may now find it.
            for id in replicas.ids { try retry(id, keysArrived: true, reading, &output) }
        }
        try readRecovery()
        try updateApplyLimits()
        let earlierTick = tick
        for input in inputs where !isRejected(input) {
            try take(input, reading, &output)
            // After a pause, many inputs are ticks. The timeouts of later inputs must start from
            // the current tick.
            if reading.tick != tick { correctTime(&reading) }
        }
        // After a pause, the restarts that arrived meanwhile take effect before any timer fires.
        if tick != earlierTick { try fireDelayedEvents(reading, &output) }
        try releaseHeldWrites(reading, &output)
        if !catchingUp.isEmpty {
            let next = catchingUp.removeFirst()
            with(next) { [settings] in $0.raft.allowCatchUp(bytes: settings.catchUpBytes) }
            touched.insert(next)
        }
        monitorPeers(floor.durable, settled, reading, &output)
        var log = LogBatch(id: nextBatch)
        storePendingWrites(&log)
        try advanceRecovery(&log, oldestInFlight: inFlight.first?.id, reading, &output)
        try advanceSnapshots(&log, oldestInFlight: inFlight.first?.id, reading, &output)
        if tick != earlierTick { touchAfterTicks(since: earlierTick, &output) }
        var batch = InFlightBatch(id: nextBatch, sinceTick: tick)
        var seen = SortedPartitions()
        var byteBudget = settings.passRowBytes
        while !touched.ids.isEmpty {
            let pending = touched.take()
            for id in pending { seen.insert(id) }
            for id in pending { try settle(id, reading, &byteBudget, &log, &batch, &output) }
            try pump(pending, reading, &output)
        }
        var lagging: [PartitionID] = []
        unannouncedCommits.subtract(seen.ids)
        var unannouncedCommits = unannouncedCommits
        var settled = settled
        for id in seen.ids {
            let isDue = with(id) { replica -> Bool? in
                output.clock = max(output.clock, replica.clock.last)
                settled = max(settled, replica.projector.applied?.clock ?? .zero)
                if replica.raft.hasPendingCatchUp { lagging.append(id) }
                if replica.raft.hasPendingCommit { unannouncedCommits.insert(id) }
                replica.raft.allowCatchUp(bytes: 0)
                guard replica.flushRows(&output) else { return nil }
                return replica.hasDueAfterWriting || replica.waitsForRows
            }
            guard let isDue = isDue ?? nil else { continue }
            unwritten.append(id)
            if isDue { output.needsAnotherIteration = true }
        }
        self.settled = settled
        self.unannouncedCommits = unannouncedCommits
        output.hasDeferredWork = !unannouncedCommits.isEmpty
        catchingUp += lagging.filter { !catchingUp.contains($0) }
        if !catchingUp.isEmpty { output.needsAnotherIteration = true }
        output.floor = floor.durable
        knownTime.observe(output.clock)
        var stillAwaiting: [(partitions: [PartitionID], token: UInt64)] = []
        for one in awaiting {
            if try one.partitions.allSatisfy({ try isServing($0) }) {
                let hasFailed = one.partitions.contains { outOfService.contains($0) }
                output.responses.append(.read(token: one.token, hasFailed ? nil : .zero))
            } else {
                stillAwaiting.append(one)
            }
        }
        awaiting = stillAwaiting
        if !awaiting.isEmpty, !unwritten.isEmpty { output.needsAnotherIteration = true }
        if !output.installed.isEmpty { noteControlChange() }
        try trimLogs(&log, &batch, &output)
        giveUpAbandonedRequests(about: seen.ids, &output)
        settleRetired(&output)
        routeResponses(&output)
        dropMessagesToRejectedNodes(&output)
        assert(output.respondsOncePerToken, "a request received two responses")
        reads.endIteration()
        if log.mustSync || (peerTracker.wantsFloor && inFlight.isEmpty) {
            writeFloor(&log, &batch, now: reading.wallTime)
        }
        if !batch.isEmpty || !log.rows.isEmpty || !log.watermarks.isEmpty {
            inFlight.append(batch)
            nextBatch += 1
            output.log = log
        }
        planSleep(after: seen.ids, &output)
        return output
    }

    /// Discards what was derived from the rows of the control partition.
    private mutating func noteControlChange() {
        (membership.clusterMembers, recovery.isStale, areApplyLimitsStale) = (nil, true, true)
    }

    private mutating func writeFloor(
        _ log: inout LogBatch,
        _ batch: inout InFlightBatch,
        now: WallTime
    ) {
        // Peers detect a rollback from the floor that this boot found, so it must not be
        // overwritten too early.
        guard peerTracker.nodes.isEmpty || tick >= settings.rollbackCheckTicks else { return }
        let time = floorTime(now, settled)
        guard let due = floor.due(time, isWanted: peerTracker.wantsFloor) else { return }
        peerTracker.wantsFloor = false
        ClockFloor.put(due, into: &log.rows)
        log.mustSync = true
        batch.floor = due
    }

    /// The ticks for which the oldest in-flight batch has been waiting for the disk.
    var diskWaitTicks: UInt64 { inFlight.first.map { tick - $0.sinceTick } ?? 0 }

    mutating func touch(_ id: PartitionID) { touched.insert(id) }

    mutating func returnToService(_ id: PartitionID) { outOfService.remove(id) }

    /// Mutates a replica in place, or returns `nil` if there is none. A replica whose log or state
    /// store cannot be trusted is taken out of service immediately, and the others continue.
    @discardableResult
    package mutating func with<Result>(
        _ id: PartitionID,
        _ body: (inout PartitionReplica) throws -> Result
    ) rethrows -> Result? {
        do {
            return try replicas.with(id, body)
        } catch {
            let isShared = replicas.with(id) { $0.isReplaceable(after: error) } ?? false
            guard let fault = PartitionFault(error, in: id, isShared: isShared) else { throw error }
            if let replica = replicas.remove(id) {
                if isShared { replace(replica, because: error) }
                peerTracker.gone.append(replica.finalHeartbeat)
                peerTracker.publishedClosed[id] = nil
                replica.retire(&retired)
            }
            refuse(fault)
            return nil
        }
    }

    /// Returns the outcome of a command for a partition that has no local replica and no known
    /// leader.
    func outcomeWithout(_ partition: PartitionID) -> CommandOutcome {
        // If the replica is awaited or the node has peers, other nodes hold the partition and will
        // report its leader.
        outOfService.contains(partition) && membership.awaited[partition] == nil
            && peerTracker.nodes.isEmpty
            ? .rejected(.outOfService)
            : .unavailable("this node has no replica of partition \(partition)")
    }

    /// Outputs the responses and faults of replicas that went out of service. Their rows from this
    /// iteration are discarded, because they may reflect a partly applied entry.
    private mutating func settleRetired(_ output: inout SchedulerOutput) {
        guard !retired.faults.isEmpty else { return }
        let retired = self.retired
        self.retired = SchedulerOutput()
        output.responses += retired.responses
        output.faults += retired.faults
        output.refused += retired.refused
        requeueRefused(&output)
    }

    private mutating func take(
        _ input: SchedulerInput,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        switch input {
        case .command(let partition, let command, let clock, let token):
            let level = command.requiredLevel
            guard level <= featureLevel else {
                let error = MatrixError.needsFinalization(level, at: featureLevel)
                return output.responses.append(.command(token: token, .rejected(error)))
            }
            guard !forward(.command(command), to: partition, after: clock, token, &output) else {
                return
            }
            with(partition) { $0.clock.observe(clock) }
            guard !hold(command, in: partition, token: token) else { return }
            if try !decide(command, in: partition, token: token, reading, &output) {
                output.responses.append(.command(token: token, outcomeWithout(partition)))
            }
        case .receipts(let partition, let set, let clock, let token):
            guard !forward(.receipts(set), to: partition, after: clock, token, &output) else {
                return
            }
            if collect(set, for: partition, after: clock, token: token, &output) == nil {
                output.responses.append(.command(token: token, outcomeWithout(partition)))
            }
        case .request(let request): try take(request, reading, &output)
        case .outcome(let outcome): take(outcome, reading, &output)
        case .read(let partitions, let token): begin(token, of: partitions, &output)
        case .message(let partition, let message):
            noteContact(message.from.node)
            guard replicas.contains(partition) else {
                return handleUnroutedMessage(partition, message, &output)
            }
            let isTimely = isTimely(message.from.node, reading)
            let refused = with(partition) { [knownTime] in
                $0.admit(message, knownTime, reading, isTimely: isTimely)
            }
            if let refused = refused ?? nil {
                output.refusedClocks.append(refused)
                return
            }
            do {
                try with(partition) { try $0.receive(message, tick: reading.tick, &output) }
            } catch StepError.misdirected, StepError.unknownPeer, StepError.proposalDropped,
                StepError.malformed
            {
                // The message is invalid here, so it is dropped as if it had been lost in transit.
            }
            touched.insert(partition)
        case .awaitReady(let partitions, let token): awaiting.append((partitions, token))
        case .logSynced(let batch):
            try finishRepairs(through: batch, &output)
            while let first = inFlight.first, first.id <= batch {
                inFlight.removeFirst()
                output.responses += first.responses
                if let stored = first.floor { floor.synced(stored) }
                for stored in first.commits { finish(stored) }
                for task in first.tasks {
                    with(task.partition) { [floor] replica in
                        // If the replica has been replaced, its acknowledgements no longer apply.
                        guard replica.raft.id == task.replica else { return }
                        replica.finish(task, floor.durable, &output)
                    }
                    touched.insert(task.partition)
                }
            }
        case .logRead(let partition, let catchUp, let found):
            with(partition) { $0.raft.send(found, for: catchUp) }
            touched.insert(partition)
        case .snapshotLoaded(let loaded): try take(loaded)
        case .support(let support, let now): take(support, now: now)
        case .heartbeat(let heartbeat):
            noteContact(heartbeat)
            take(heartbeat, &output)
        case .ended(let node): peerTracker.ended.insert(node)
        case .addReplicas(let addReplicaRequest): take(addReplicaRequest)
        case .repairRequest(let wanted): take(wanted, &output)
        case .repairResponse(let copies): take(copies)
        case .corrupt(let partition, let found): noteCorruption(found, in: partition)
        case .acceptProposals(let accepts):
            acceptsProposals = accepts
            for id in replicas.ids { with(id) { $0.raft.acceptsProposals = accepts } }
        case .typing(let partition, let typing): broadcast(typing, about: partition, &output)
        case .remoteTyping(let typing): output.typing.append(typing)
        case .space(let left):
            space = left
            for id in replicas.ids { with(id) { $0.decider.space = left } }
        case .tick: try onTick(reading, &output)
        case .pauseOver:
            for id in unannouncedCommits {
                with(id) { $0.raft.flushCommit() }
                touched.insert(id)
            }
        case .trimLog(let partition, let index, let token):
            trims.append((partition, index, token))
        case .snapshotReport(let report): take(report)
        case .rowHashes(let report): try take(report, reading, &output)
        case .snapshotTask(let outcome): snapshots.outcome = outcome
        case .shipped(let ends, let isLocal): take(shipped: ends, isLocal: isLocal, &output)
        case .keysChanged(let destroyed):
            for id in replicas.ids {
                if !destroyed.isEmpty { with(id) { $0.decider.forgetKeys() } }
                try retry(id, keysArrived: true, reading, &output)
            }
        }
    }

    /// Passes a command to the local replica of a partition. Returns false if there is no replica,
    /// or if the command has taken it out of service.
    @discardableResult
    mutating func decide(
        _ command: Command,
        in partition: PartitionID,
        token: UInt64?,
        delivery: Delivery? = nil,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws -> Bool {
        let obstacle = obstacle(to: command, in: partition)
        let handled: Void? = try with(partition) {
            try $0.handle(command, token, delivery, obstacle, reading, into: &output)
        }
        touched.insert(partition)
        return handled != nil
    }

    private mutating func trimLogs(
        _ log: inout LogBatch,
        _ batch: inout InFlightBatch,
        _ output: inout SchedulerOutput
    ) throws {
        let due = trims
        trims = []
        for trim in due {
            let isTrimmed = try with(trim.partition) { replica in
                guard trim.through <= replica.visible else { return false }
                do throws(LogError) {
                    try replica.raft.reader.log.truncatePrefix(
                        through: trim.through,
                        into: &log.rows
                    )
                } catch LogError.corrupt {
                    // The entry that would become the log's base is unreadable, so the log is left
                    // unchanged.
                    return false
                }
                return true
            }
            guard isTrimmed == true else {
                output.responses.append(.read(token: trim.token, nil))
                continue
            }
            log.mustSync = true
            batch.responses.append(.read(token: trim.token, trim.through))
        }
    }

    private mutating func onTick(_ reading: ClockReading, _ output: inout SchedulerOutput) throws {
        tick += 1
        for id in replicas.ids {
            let canGetKeys = !peerTracker.unreachablePartitions.contains(.keys)
            with(id) { [tick, settings] replica in
                replica.raft.tick()
                replica.campaignIfDue()
                replica.outbox.tick(settings)
                replica.releaseLate(tick, after: settings.propagationTicks, &output)
                replica.giveUp(tick, after: settings.parkedTicks, canGetKeys: canGetKeys, &output)
            }
        }
        giveUpLateRequests(&output)
        repeatReads(&output)
        try reconcileMembers(reading, &output)
        try reportRowHashes(reading, &output)
    }

    /// Processes a replica's Raft `Ready` output until none remains or the byte budget is spent.
    private mutating func settle(
        _ id: PartitionID,
        _ reading: ClockReading,
        _ byteBudget: inout Int,
        _ log: inout LogBatch,
        _ batch: inout InFlightBatch,
        _ output: inout SchedulerOutput
    ) throws {
        let isDiskIdle = inFlight.isEmpty
        let floor = self.floor.durable
        var piggybacked: [UnsyncedAppend] = []
        try with(id) { replica in
            let before = replica.pendingRowBytes
            defer { byteBudget -= replica.pendingRowBytes - before }
            while replica.raft.hasReady {
                if replica.pendingRowBytes - before > max(byteBudget, 0) {
                    output.needsAnotherIteration = true
                    break
                }
                let ready = replica.raft.takeReady()
                try replica.noteRole(floor, &output)
                for read in ready.readStates {
                    replica.finishReadIndex(read.token, read.index, &output)
                }
                for token in ready.droppedReads { replica.finishReadIndex(token, nil, &output) }
                output.messages.append(contentsOf: ready.messages.map { (id, $0) })
                for catchUp in ready.catchUps { output.logReads.append(replica.read(for: catchUp)) }
                if let task = ready.append {
                    let hasRows = try replica.write(task, into: &log)
                    let append = UnsyncedAppend(
                        partition: id,
                        replica: replica.raft.id,
                        acknowledgement: task.acknowledgement,
                        tail: replica.raft.reader.log.tail,
                        responses: task.responses
                    )
                    // An append without rows is durable as soon as all earlier ones are. It joins
                    // the last batch and causes no disk write.
                    if hasRows || !batch.isEmpty {
                        batch.tasks.append(append)
                    } else if isDiskIdle {
                        replica.finish(append, floor, &output)
                    } else {
                        piggybacked.append(append)
                    }
                }
                if let task = ready.apply {
                    try replica.apply(task, reading, into: &output)
                }
                replica.campaignIfDue()
            }
            replica.storeCommit(into: &log, &batch)
            if let index = replica.raft.faultAt {
                try replica.checkFormat(ofUnreadable: index)
                // If other nodes hold the partition, the entry is fetched from them instead.
                if replica.isAlone { throw UnappliableEntry(partition: id, index: index) }
            }
            replica.releaseReads(&output)
            replica.releaseRepeats(reading, &output)
        }
        if !piggybacked.isEmpty { inFlight[inFlight.count - 1].tasks += piggybacked }
        try retry(id, keysArrived: false, reading, &output)
    }
}
