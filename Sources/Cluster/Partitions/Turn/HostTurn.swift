import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
package import Primitives
import Projections
import Raft

/// What one replica appended, and owes once it is durable.
struct UnsyncedAppend: Sendable {
    var partition: PartitionID
    var replica: ReplicaID
    var acknowledgement: AppendAck
    var tail: LogTail
    /// Votes and acknowledgements for peers.
    var responses: [Message]
}

/// What a batch allows once it is durable.
private struct BatchUnderWay: Sendable {
    let id: UInt64
    var tasks: [UnsyncedAppend] = []
    var answers: [HostAnswer] = []
    /// The node's clock floor, where it went along.
    var floor: HybridTimestamp?
    let sinceTick: UInt64

    init(id: UInt64, sinceTick: UInt64) {
        self.id = id
        self.sinceTick = sinceTick
    }

    var isEmpty: Bool { tasks.isEmpty && answers.isEmpty && floor == nil }
}

/// A host's whole turn over its replicas, as a value (architecture 2.4): drain → step → merge →
/// hand over. A simulator can run this very code.
package struct HostTurn: Sendable {
    private var replicas = ReplicaTable()
    let settings: HostSettings
    private var touched: Set<PartitionID> = []
    private var nextBatch: UInt64 = 1
    /// What each batch under way allows once it is durable, in order.
    private var underWay: [BatchUnderWay] = []
    /// Partitions where receipts wait.
    private var collecting: Set<PartitionID> = []
    /// Partitions whose followers are to hear of a commit with the next append.
    private var untold: Set<PartitionID> = []
    /// Logs to trim in this pass.
    private var trims: [(partition: PartitionID, through: LogIndex, token: UInt64)] = []
    private(set) var tick: UInt64 = 0
    /// What hosts of different nodes ask of each other's leaders.
    var requests = PeerRequests()
    var reads = ReadRounds()
    /// Under which leaders answer this host, here and elsewhere.
    var numbers: AnswerTokens
    /// Who holds the partitions, and what this node still misses.
    var membership = Membership()
    /// Partitions that lead followers which lag behind. One of them reads for these in each pass.
    private var catchingUp: [PartitionID] = []
    /// Partitions whose rows were handed out by the last pass.
    private var unwritten: [PartitionID] = []
    private var acceptsProposals = true
    private(set) var space = StorageSpace.enough
    private var awaiting: [(partitions: [PartitionID], token: UInt64)] = []
    /// Partitions that this host has no replica of because what it holds of them is damaged.
    private var outOfService: Set<PartitionID> = []
    /// What the replicas that went since the last look still owe.
    private var retired = HostOutput()
    private var floor: FloorKeeper
    var knownTime: KnownTime
    /// The last clock of all that is applied here.
    private var settled = HybridTimestamp.zero
    var watch = PeerWatch()

    /// - Parameters:
    ///   - floor: the node's clock floor, as it is stored.
    ///   - numbers: Under which other nodes answer; no other host and no other start gives them out.
    package init(
        settings: HostSettings = HostSettings(),
        floor: HybridTimestamp = .zero,
        numbers: AnswerTokens = AnswerTokens(incarnation: 0).ofHost
    ) {
        self.settings = settings
        self.numbers = numbers
        self.floor = FloorKeeper(floor)
        knownTime = KnownTime(floor: floor)
    }

    /// Those that this host has a replica of, in order.
    var partitions: [PartitionID] { replicas.ids }

    func hasReplica(of partition: PartitionID) -> Bool { replicas.contains(partition) }

    package mutating func add(_ replica: PartitionReplica) {
        touched.insert(replica.id)
        replicas.add(replica, as: replica.id)
        with(replica.id) { [acceptsProposals, space] in
            $0.raft.acceptsProposals = acceptsProposals
            $0.decider.space = space
        }
    }

    /// Says why a partition has no replica here: its commands are refused, and nobody waits for it.
    package mutating func refuse(_ fault: PartitionFault) {
        outOfService.insert(fault.partition)
        retired.faults.append(fault)
    }

    /// Starts an election as soon as this replica may.
    package mutating func campaign(_ partition: PartitionID) {
        with(partition) { $0.campaign(.wanted) }
        touched.insert(partition)
    }

    /// Starts an election where this replica is the only voter: nobody else could.
    package mutating func campaignIfAlone(_ partition: PartitionID) {
        with(partition) { $0.campaign(.wantedIfAlone) }
        touched.insert(partition)
    }

    package mutating func isReady(_ partition: PartitionID) -> Bool {
        with(partition) { $0.isReady } ?? false
    }

    /// Whether reads and commands for a partition can be answered from here: this replica leads, or has
    /// all that its leader is known to have committed.
    mutating func isServing(_ partition: PartitionID) throws -> Bool {
        if outOfService.contains(partition) {
            // Nothing is served without these; where others have them, they come.
            return !PartitionFault.isVital(partition) || membership.awaited[partition] == nil
        }
        return try with(partition) { try $0.isServing } ?? false
    }

    /// Every replica as it stands, by partition.
    package mutating func pictures() -> [PartitionPicture] {
        replicas.ids.compactMap { id in
            with(id) { [membership, tick] replica in
                let status = replica.raft.status()
                // A replica knows its leader for as long as nobody takes its place.
                let isHeard = membership.isUp(status.leader.node, tick)
                return PartitionPicture(
                    partition: id,
                    term: status.term,
                    leader: status.leader,
                    hasLeader: replica.raft.isLeader || (status.leader != .none && isHeard),
                    isLeader: replica.raft.isLeader,
                    last: status.last.index,
                    committed: status.committed,
                    applied: replica.applied
                )
            }
        }
    }

    /// One pass, with 32 fresh random bytes. The rows of the last pass must be written by now. Throws only when the node must
    /// stop: its log or its rows cannot be trusted.
    package mutating func run(
        _ inputs: [HostInput],
        now: WallTime,
        entropy: [UInt8] = []
    ) throws -> HostOutput {
        var output = HostOutput()
        var moment = Moment(wallTime: now, tick: tick, entropy: entropy)
        tellTime(&moment)
        membership.seconds = UInt32(truncatingIfNeeded: now.milliseconds / 1_000)
        let written = unwritten
        unwritten.removeAll(keepingCapacity: true)
        if written.contains(.keys) { carryClockOfKeys() }
        if written.contains(.control) { membership.roster = nil }
        for id in written {
            touched.insert(id)
            // Who waited comes before who is new.
            let keysArrived = try with(id) { try $0.becomeVisible() } ?? false
            try retry(id, keysArrived: keysArrived, moment, &output)
        }
        if written.contains(.keys) {
            // Whoever waits for a key may find it now.
            for id in replicas.ids { try retry(id, keysArrived: true, moment, &output) }
        }
        for input in inputs {
            try take(input, moment, &output)
            // After a pause, many of them are ticks: what comes behind them waits from now on.
            if moment.tick != tick { tellTime(&moment) }
        }
        try writeReceipts(moment, &output)
        if !catchingUp.isEmpty {
            let next = catchingUp.removeFirst()
            with(next) { [settings] in $0.raft.allowCatchUp(bytes: settings.catchUpBytes) }
            touched.insert(next)
        }
        watchPeers(floor.durable, settled, moment, &output)
        var log = LogBatch(id: nextBatch)
        storeBeginnings(&log)
        var batch = BatchUnderWay(id: nextBatch, sinceTick: tick)
        var seen: Set<PartitionID> = []
        var room = settings.passRowBytes
        while !touched.isEmpty {
            let pending = touched.sorted()
            touched.removeAll(keepingCapacity: true)
            seen.formUnion(pending)
            for id in pending { try settle(id, moment, &room, &log, &batch, &output) }
            try pump(pending, moment, &output)
        }
        var lagging: [PartitionID] = []
        untold.subtract(seen)
        var untold = untold
        var settled = settled
        for id in seen.sorted() {
            let isDue = with(id) { replica -> Bool? in
                output.clock = max(output.clock, replica.clock.last)
                settled = max(settled, replica.folder.applied?.clock ?? .zero)
                if replica.raft.owesCatchUp { lagging.append(id) }
                if replica.raft.owesCommit { untold.insert(id) }
                replica.raft.allowCatchUp(bytes: 0)
                guard replica.flushRows(&output) else { return nil }
                return replica.hasDueAfterWriting || replica.waitsForRows
            }
            guard let isDue = isDue ?? nil else { continue }
            unwritten.append(id)
            if isDue { output.wantsTurn = true }
        }
        self.settled = settled
        self.untold = untold
        output.putsOff = !untold.isEmpty
        catchingUp += lagging.filter { !catchingUp.contains($0) }
        if !catchingUp.isEmpty { output.wantsTurn = true }
        output.floor = floor.durable
        knownTime.observe(output.clock)
        var stillAwaiting: [(partitions: [PartitionID], token: UInt64)] = []
        for one in awaiting {
            if try one.partitions.allSatisfy({ try isServing($0) }) {
                output.answers.append(.read(token: one.token, .zero))
            } else {
                stillAwaiting.append(one)
            }
        }
        awaiting = stillAwaiting
        if !awaiting.isEmpty, !unwritten.isEmpty { output.wantsTurn = true }
        try trimLogs(&log, &batch, &output)
        giveUpAbandonedRequests(about: seen, &output)
        settleRetired(&output)
        routeAnswers(&output)
        reads.endTurn()
        if log.mustSync || (watch.wantsFloor && underWay.isEmpty) {
            writeFloor(&log, &batch, now: moment.wallTime)
        }
        if !batch.isEmpty || !log.rows.isEmpty {
            underWay.append(batch)
            nextBatch += 1
            output.log = log
        }
        return output
    }

    private mutating func writeFloor(
        _ log: inout LogBatch,
        _ batch: inout BatchUnderWay,
        now: WallTime
    ) {
        // By what this start found there, others know how old its disks are.
        guard watch.nodes.isEmpty || tick >= settings.vouchTicks else { return }
        let time = floorTime(now, settled)
        guard let due = floor.due(time, isWanted: watch.wantsFloor) else { return }
        watch.wantsFloor = false
        ClockFloor.put(due, into: &log.rows)
        log.mustSync = true
        batch.floor = due
    }

    /// How long the disk has been at work on one batch.
    var diskWaitTicks: UInt64 { underWay.first.map { tick - $0.sinceTick } ?? 0 }

    mutating func touch(_ id: PartitionID) { touched.insert(id) }

    mutating func returnToService(_ id: PartitionID) { outOfService.remove(id) }

    /// Changes a replica in place; nil where there is none. One whose log or rows cannot be trusted is
    /// taken out of service on the spot, and the others go on.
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
                watch.gone.append(replica.farewell)
                watch.told[id] = nil
                replica.retire(&retired)
            }
            refuse(fault)
            return nil
        }
    }

    /// What a command for a partition without a replica here is told, when nobody else is known to lead.
    private func outcomeWithout(_ partition: PartitionID) -> CommandOutcome {
        // Others hold what is awaited from them, or have their own, and will say who leads.
        outOfService.contains(partition) && membership.awaited[partition] == nil
            && watch.nodes.isEmpty
            ? .rejected(.outOfService)
            : .unavailable("this node has no replica of partition \(partition)")
    }

    /// Whoever waited for a replica that went hears of it, and its rows of this pass go with it: they
    /// may be those of half an entry.
    private mutating func settleRetired(_ output: inout HostOutput) {
        guard !retired.faults.isEmpty else { return }
        let retired = self.retired
        self.retired = HostOutput()
        output.answers += retired.answers
        output.faults += retired.faults
        output.refused += retired.refused
        takeBack(&output)
    }

    private mutating func take(
        _ input: HostInput,
        _ moment: Moment,
        _ output: inout HostOutput
    ) throws {
        switch input {
        case .command(let partition, let command, let clock, let token):
            guard replicas.contains(partition) else {
                if !forward(.command(command), to: partition, after: clock, token, &output) {
                    output.answers.append(.command(token: token, outcomeWithout(partition)))
                }
                return
            }
            let lead = try with(partition) { replica -> LeaderElsewhere? in
                if let leader = replica.leaderElsewhere { return leader }
                replica.clock.observe(clock)
                try replica.handle(command, token: token, moment, into: &output)
                return nil
            }
            touched.insert(partition)
            guard let lead else {
                // It went out of service over this very command.
                output.answers.append(.command(token: token, outcomeWithout(partition)))
                return
            }
            guard let leader = lead else { return }
            let asker = PeerRequests.Asker.gateway(token: token)
            ask(leader, .command(command), about: partition, after: clock, for: asker, &output)
        case .receipts(let partition, let set, let clock, let token):
            guard !forward(.receipts(set), to: partition, after: clock, token, &output) else {
                return
            }
            if collect(set, for: partition, after: clock, token: token, &output) == nil {
                output.answers.append(.command(token: token, outcomeWithout(partition)))
            }
        case .request(let request): try take(request, moment, &output)
        case .outcome(let outcome): take(outcome, moment, &output)
        case .read(let partitions, let token): begin(token, of: partitions, &output)
        case .message(let partition, let message):
            heard(message.from.node)
            guard replicas.contains(partition) else { return call(partition, message, &output) }
            let isTimely = isTimely(message.from.node, moment)
            let refused = with(partition) { [knownTime] in
                $0.admit(message, knownTime, moment, isTimely: isTimely)
            }
            if let refused = refused ?? nil {
                output.refusedClocks.append(refused)
                return
            }
            do {
                try with(partition) { try $0.step(message) }
            } catch StepError.misdirected, StepError.unknownPeer, StepError.proposalDropped,
                StepError.malformed
            {
                // Makes no sense here: dropped, as if it had been lost on its way.
            }
            touched.insert(partition)
        case .awaitReady(let partitions, let token): awaiting.append((partitions, token))
        case .logSynced(let batch):
            try finishRepairs(through: batch, &output)
            while let first = underWay.first, first.id <= batch {
                underWay.removeFirst()
                output.answers += first.answers
                if let stored = first.floor { floor.synced(stored) }
                for task in first.tasks {
                    with(task.partition) { [floor] replica in
                        // Another one is in its place, and what it promised went with it.
                        guard replica.raft.id == task.replica else { return }
                        replica.finish(task, floor.durable, &output)
                    }
                    touched.insert(task.partition)
                }
            }
        case .logRead(let partition, let catchUp, let found):
            with(partition) { $0.raft.send(found, for: catchUp) }
            touched.insert(partition)
        case .support(let support, let now): take(support, now: now)
        case .pulse(let pulse):
            heard(pulse)
            take(pulse, &output)
        case .ended(let node): watch.ended.insert(node)
        case .newcomers(let newcomers): take(newcomers)
        case .recordsWanted(let wanted): take(wanted, &output)
        case .recordCopies(let copies): take(copies)
        case .damaged(let partition, let found): noteDamage(found, in: partition)
        case .acceptProposals(let accepts):
            acceptsProposals = accepts
            for id in replicas.ids { with(id) { $0.raft.acceptsProposals = accepts } }
        case .typing(let partition, let typing): spread(typing, about: partition, &output)
        case .heardTyping(let typing): output.typing.append(typing)
        case .space(let left):
            space = left
            for id in replicas.ids { with(id) { $0.decider.space = left } }
        case .tick: try onTick(moment, &output)
        case .pauseOver:
            for id in untold {
                with(id) { $0.raft.tellCommit() }
                touched.insert(id)
            }
        case .trimLog(let partition, let index, let token):
            trims.append((partition, index, token))
        case .keysChanged(let destroyed):
            for id in replicas.ids {
                if !destroyed.isEmpty { with(id) { $0.decider.forgetKeys() } }
                try retry(id, keysArrived: true, moment, &output)
            }
        }
    }

    /// Takes receipts along for the next record of them; nil where there is no replica that could.
    mutating func collect(
        _ set: ReceiptsSet,
        for partition: PartitionID,
        after clock: HybridTimestamp,
        token: UInt64,
        _ output: inout HostOutput
    ) -> Void? {
        let isCollecting = with(partition) {
            $0.clock.observe(clock)
            return $0.collect(set, token: token, into: &output)
        }
        if isCollecting == true { collecting.insert(partition) }
        return isCollecting.map { _ in }
    }

    private mutating func writeReceipts(_ moment: Moment, _ output: inout HostOutput) throws {
        let ticks = settings.receiptTicks
        for id in collecting.sorted() {
            let isWaiting = try with(id) {
                try $0.writeReceipts(every: ticks, moment, into: &output)
            }
            if isWaiting != true { collecting.remove(id) }
            touched.insert(id)
        }
    }

    private mutating func trimLogs(
        _ log: inout LogBatch,
        _ batch: inout BatchUnderWay,
        _ output: inout HostOutput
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
                } catch LogError.damaged {
                    // The record it would begin behind cannot be read: the log stays as it is.
                    return false
                }
                return true
            }
            guard isTrimmed == true else {
                output.answers.append(.read(token: trim.token, nil))
                continue
            }
            log.mustSync = true
            batch.answers.append(.read(token: trim.token, trim.through))
        }
    }

    private mutating func onTick(_ moment: Moment, _ output: inout HostOutput) throws {
        tick += 1
        for id in replicas.ids {
            with(id) { [tick, settings] replica in
                replica.raft.tick()
                replica.campaignIfDue()
                replica.outbox.endRest()
                replica.releaseLate(tick, after: settings.spreadTicks, &output)
                replica.giveUp(tick, after: settings.parkedTicks, &output)
            }
            touched.insert(id)
        }
        giveUpLateRequests(&output)
        repeatReads(&output)
        try tendMembers(moment, &output)
    }

    /// Does everything a replica owes until it owes nothing more.
    private mutating func settle(
        _ id: PartitionID,
        _ moment: Moment,
        _ room: inout Int,
        _ log: inout LogBatch,
        _ batch: inout BatchUnderWay,
        _ output: inout HostOutput
    ) throws {
        let isDiskIdle = underWay.isEmpty
        let floor = self.floor.durable
        var riders: [UnsyncedAppend] = []
        try with(id) { replica in
            let before = replica.folder.batch.byteSize
            defer { room -= replica.folder.batch.byteSize - before }
            while replica.raft.hasReady {
                if replica.folder.batch.byteSize - before > max(room, 0) {
                    output.wantsTurn = true
                    break
                }
                let ready = replica.raft.takeReady()
                try replica.noteRole(floor, &output)
                for read in ready.readStates { replica.reads.append((read.token, read.index)) }
                for token in ready.droppedReads {
                    output.answers.append(.read(token: token, nil))
                }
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
                    // Without rows it is as durable as all before it: it goes with the last batch
                    // there is, and costs the disk nothing.
                    if hasRows || !batch.isEmpty {
                        batch.tasks.append(append)
                    } else if isDiskIdle {
                        replica.finish(append, floor, &output)
                    } else {
                        riders.append(append)
                    }
                }
                if let task = ready.apply {
                    try replica.apply(task, moment, into: &output)
                    replica.storeMembers(into: &log)
                }
                replica.campaignIfDue()
            }
            // Others have the record: it is fetched.
            if let index = replica.raft.faultAt, replica.isAlone {
                throw UnfoldableRecord(partition: id, index: index)
            }
            replica.releaseReads(&output)
            replica.releaseRepeats(moment, &output)
        }
        if !riders.isEmpty { underWay[underWay.count - 1].tasks += riders }
        try retry(id, keysArrived: false, moment, &output)
    }

    private mutating func retry(
        _ id: PartitionID,
        keysArrived: Bool,
        _ moment: Moment,
        _ output: inout HostOutput
    ) throws {
        for due in with(id, { $0.takeDue(keysArrived: keysArrived) }) ?? [] {
            try with(id) {
                try $0.handle(
                    due.command,
                    token: due.token,
                    delivery: due.delivery,
                    moment,
                    into: &output
                )
            }
            touched.insert(id)
        }
    }
}
