import Encryption
import Homeserver
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries

/// A deterministic simulation of a whole cluster on one thread. Production nodes run against a
/// network, disks, clocks and users that are generated from a seed.
///
/// The same seed produces the same run, event for event.
package final class Simulation {
    /// A scheduled event. An event for a process carries its epoch, so that a later process ignores
    /// it.
    ///
    /// Large cases are `indirect`, because most events are small and small values are cheaper to
    /// move.
    enum Event {
        case iteration(node: Int, epoch: UInt64)
        case livenessCheck(node: Int, epoch: UInt64)
        indirect case written(StorageWrite, node: Int, epoch: UInt64)
        case watermarkWritten([WatermarkEntry], node: Int, epoch: UInt64)
        case flush(node: Int)
        case start(node: Int)
        case filesCopied(node: Int, epoch: UInt64)
        /// An encoded message from another node arrives.
        case arrival([UInt8], node: Int)
        case faultBegins(Int)
        case faultEnds(Int)
        /// A leader that was elected a moment ago is isolated.
        case leadershipEnds(node: Int, fault: Int)
        case client(Int)
        case attempt(client: Int, number: UInt64)
        indirect case response(NodeOutput.Outcome)
        /// A client's request times out.
        case timeout(client: Int, attempt: UInt64)
        /// A job of a node's read thread pool runs.
        case job(SimulatedReadPath.Job, node: Int, epoch: UInt64)
        case poll(client: Int)
        indirect case sync(NodeOutput.Sync)
        /// An additional device starts a request.
        case device(Int)
        indirect case request(Device.Request, node: Int)
        indirect case deviceResponse(DeviceResponse)
        /// A read starts on a node.
        case read(node: Int)
        /// Messages expire, and legal holds change.
        case retention
        /// A node requests a new generation of the server keys.
        case keyRotation
        /// A delayed event is scheduled, restarted or cancelled.
        case delayedEvents
        /// A node advances a delivery cursor.
        case delivery
        /// Groups and rooms change, and the membership job runs.
        case groups
        /// Files are uploaded, purged and offloaded, and the media store changes.
        case mediaStore
        /// Nodes compete for user names.
        case accounts
        /// A user types, reads or writes, and the long polls of the readers are checked.
        case conversations
        indirect case upgrade(UpgradeStep)
        /// A region is lost, recovered or rebuilt.
        case regionRecovery
        /// Records which nodes are cut off.
        case sampleConnectivity
        /// A stuttering process is stopped again.
        case stutter(node: Int, fault: Int)
        case checkProgress
        case heal
        case checkConvergence
        /// The operator starts the next request or retries the current one.
        case clusterOperator(attempt: UInt64)
        /// A removed node is shut down if it is no longer needed.
        case decommission(node: Int)
        /// Checks a node whose disk may have hung since the given time.
        case hanging(node: Int, epoch: UInt64, since: UInt64)
        /// Checks a node whose Raft scheduler may have hung since the given time.
        case schedulerHanging(node: Int, epoch: UInt64, since: UInt64)
    }

    package let options: SimulationOptions
    let trueTime = TrueTime()
    let slots: PartitionSlots
    let map: PartitionMap
    let cluster: ClusterKeyRing
    var events = EventHeap<Event>()
    var network: Network
    var nodes: [SimulatedNode] = []
    var histories: [ReplicaHistory]
    var references: [ReferenceLog]
    var retention = RetentionChecker()
    var delayed: DelayedEventHistory
    var delivery: DeliveryCursorHistory
    var groups: GroupWorkload
    var media: MediaStoreHistory
    var accounts: AccountHistory
    var conversations: ConversationWorkload
    /// The observer of all writes to all disks.
    let observer: LogEntryObserver
    var population: Population
    var clusterOperator = Operator()
    var devices: Devices
    let faults: [Fault]
    /// The number of machines, including those that join later.
    private let machineCount: Int
    /// The effects to undo when each active fault ends, by fault number.
    var activeFaults: [Int: FaultEffect] = [:]
    /// The time at which all faults are healed, in nanoseconds.
    let faultPhaseEnd: UInt64
    var isHealed = false
    /// The start of the current round of final operations.
    private var closesSince: UInt64 = 0
    /// The remaining rounds in which every client runs a final operation and the cluster then
    /// quiesces.
    private var finalRoundsLeft = 3
    package internal(set) var report = SimulationReport()
    /// The most recent events, for debugging.
    package internal(set) var trace = Trace()
    /// An order-sensitive hash of the times of all events so far.
    var fingerprint: UInt64 = 0
    var diskRandom: RandomStreams
    var machineRandom: RandomStreams
    var retentionRandom: RandomStreams
    var keyRandom: RandomStreams
    var upgradeRandom: RandomStreams
    /// The time at which a node first applied the entry that finalizes the upgrade.
    var finalizedAt: UInt64?
    /// The last node whose disk lost data.
    var lastNodeWithLoss: Int?
    /// The time at which the last full disk has free space again.
    var spaceReturns: UInt64 = 0
    var placement: PlacementChecker
    /// The time at which the leader or the members of a partition last changed.
    var lastMove: UInt64 = 0
    /// Whether the voters have met the `region` goal, after which they must keep it.
    var isRegionGoalMet = false
    var recovery: RecoveryHistory
    var localReads: LocalReadHistory
    var progress = ProgressHistory()

    package init(_ options: SimulationOptions) throws {
        self.options = options
        slots = PartitionSlots(dataPartitions: options.partitions)
        map = PartitionMap(count: options.partitions)
        faultPhaseEnd = Span.seconds(options.seconds)
        diskRandom = RandomStreams(options.seed, .disks)
        machineRandom = RandomStreams(options.seed, .machines)
        retentionRandom = RandomStreams(options.seed, .retention)
        keyRandom = RandomStreams(options.seed, .keyRotation)
        upgradeRandom = RandomStreams(options.seed, .upgrades, 1)
        observer = LogEntryObserver(initialNodes: options.nodes, level: options.initialLevel)
        groups = GroupWorkload(random: RandomStreams(options.seed, .groups))
        conversations = ConversationWorkload(RandomStreams(options.seed, .conversations, 1))
        delayed = DelayedEventHistory(RandomStreams(options.seed, .delayedEvents))
        delivery = DeliveryCursorHistory(RandomStreams(options.seed, .delivery))
        media = MediaStoreHistory(RandomStreams(options.seed, .mediaStore))
        recovery = RecoveryHistory(random: RandomStreams(options.seed, .regions, 3))
        accounts = AccountHistory(random: RandomStreams(options.seed, .regions, 30))
        let usual = FaultPlan.draw(
            options.faults,
            until: faultPhaseEnd,
            RandomStreams(options.seed, .faults)
        )
        let changes = MemberPlan.draw(
            options.members,
            initialNodes: options.nodes,
            after: usual,
            until: faultPhaseEnd,
            RandomStreams(options.seed, .members)
        )
        var planned = usual + changes
        if options.hasRegionalAccounts, options.recovery == nil {
            let random = RandomStreams(options.seed, .regions, 31)
            planned.append(
                FaultPlan.longCut(number: planned.count + 1, until: faultPhaseEnd, random)
            )
        }
        if options.regions?.losesRegion == true {
            let random = RandomStreams(options.seed, .regions, 1)
            planned.append(
                FaultPlan.regionLoss(number: planned.count + 1, until: faultPhaseEnd, random)
            )
        }
        if let upgrades = options.upgrades {
            planned += UpgradePlan.draw(
                completes: upgrades.completes,
                after: planned,
                until: faultPhaseEnd,
                RandomStreams(options.seed, .upgrades, 2)
            )
        }
        faults = planned
        let regions =
            options.regions?.regions
            ?? Array(repeating: 0, count: options.nodes + changes.count { $0.machine != nil })
        machineCount = regions.count
        placement = PlacementChecker(options.regions?.layout, regions: regions)
        localReads = LocalReadHistory(slots: slots.count)
        network = Network(
            options.network,
            nodes: machineCount,
            regions: options.regions,
            RandomStreams(options.seed, .network)
        )
        let secret = Shared(RandomStreams(options.seed, .secrets))
        func random(_ count: Int) -> [UInt8] {
            secret.change { secret in
                (0..<count).map { _ in UInt8(truncatingIfNeeded: secret.next()) }
            }
        }
        cluster = ClusterKeyRing.create(
            root: SecretKey(random(32)),
            milliseconds: MachineClock.firstDate.milliseconds,
            random: random
        )
        population = Population(
            options.clients,
            map,
            nodes: options.nodes,
            RandomStreams(options.seed, .clients)
        )
        devices = Devices(
            clients: options.clients.clients,
            RandomStreams(options.seed, .devices)
        )
        histories = slots.partitions.map { ReplicaHistory($0) }
        let layouts = [Release.current, options.upgrades?.next].compactMap { $0?.layout }
        references = slots.partitions.map { [map] in
            ReferenceLog($0, layouts: map.shipped.contains($0) ? layouts : [])
        }
        try bootstrap()
    }

    /// Bootstraps the cluster on the disks of the initial nodes and schedules the first events.
    private func bootstrap() throws {
        let id = ClusterID(bytes: cluster.clusterID)
        let voters = (1...options.nodes).map { ReplicaID(of: NodeID(UInt32($0))) }
        for number in 0..<machineCount {
            let drift = Int64(machineRandom.below(options.driftPerMillion * 2 + 1))
            let clock = MachineClock(
                trueTime,
                driftPerMillion: drift - Int64(options.driftPerMillion),
                first: Span.seconds(machineRandom.within(1...100_000))
            )
            let node = SimulatedNode(
                NodeID(UInt32(number) + 1),
                slots,
                clock,
                observer,
                appendBytes: options.appendBytes,
                syncs: options.syncs
            )
            nodes.append(node)
            guard number < voters.count else { continue }
            try node.disk.found(id, as: voters[number], of: voters, at: options.initialLevel)
            node.state = .member
            events.add(.start(node: number), at: Span.milliseconds(machineRandom.below(500)))
            events.add(.flush(node: number), at: machineRandom.within(options.flushGap))
            events.add(.read(node: number), at: Span.seconds(2))
        }
        if let regions = options.regions { setUp(regions) }
        if options.upgrades != nil { setUpUpgrades() }
        for fault in faults where options.recovery == nil && !options.without.contains(fault.number)
        {
            events.add(.faultBegins(fault.number), at: fault.begins)
        }
        for client in population.clients.indices {
            events.add(.client(client), at: Span.seconds(2) + population.pause())
        }
        // The checks of the additional devices and of the delivery cursor allow no lost writes.
        for device in devices.all.indices where options.recovery == nil {
            events.add(.device(device), at: Span.seconds(3) + devices.pause())
        }
        if options.hasSlowNodes { events.add(.checkProgress, at: 0) }
        if options.rotatesKeys { events.add(.keyRotation, at: Span.seconds(8)) }
        events.add(.retention, at: Span.seconds(4))
        if options.delaysEvents { events.add(.delayedEvents, at: Span.seconds(4)) }
        if options.recovery == nil { events.add(.delivery, at: Span.seconds(4)) }
        if options.managesGroups { events.add(.groups, at: Span.seconds(2)) }
        if options.hasRegionalAccounts { events.add(.accounts, at: Span.seconds(3)) }
        if options.usesMediaStore { events.add(.mediaStore, at: Span.seconds(4)) }
        if options.syncs != nil { events.add(.conversations, at: Span.seconds(2)) }
        guard options.recovery == nil else { return events.add(.regionRecovery, at: 0) }
        events.add(.heal, at: faultPhaseEnd)
    }

    // MARK: Running

    /// Runs until all faults are healed and all nodes have converged.
    ///
    /// - Throws: The first `Violation` of an invariant.
    package func run() throws {
        while !report.isSettled {
            guard let (time, event) = events.next() else {
                preconditionFailure("the event queue is empty")
            }
            trueTime.advance(to: time)
            report.events += 1
            RowDigests.mix(time, into: &fingerprint)
            try handle(event)
        }
        try checkStoredLogs()
        try checkFinalLogs()
        try checkRetainedEvents()
        try checkServerKeys()
        try checkSyncClients()
        try checkDevices()
        try checkAccounts()
        try checkReconciledMemberships()
        try checkDelayedEvents()
        try delivery.checkAcknowledged()
        report.nanoseconds = trueTime.now
        report.leaderChanges = histories.reduce(0) { $0 + $1.leaderChanges }
        report.snapshots = slots.data.reduce(0) { $0 + references[$1].snapshotCount }
        report.dataEntries = slots.data.reduce(0) { $0 + references[$1].entries.count }
        report.expiredEvents = retention.expired.count
        report.delayedEvents = delayed.sent.count
        report.deliveryCursors = delivery.committed.values.reduce(0) { $0 + $1.count }
        report.groupRemovals = groups.checker.removals
        report.offloadedFiles = media.offloaded.count
        report.syncActivity = conversations.activity
        report.fingerprint = fingerprint
        for node in nodes { node.end() }
    }

    private func handle(_ event: Event) throws {
        switch event {
        case .iteration(let node, let epoch): try runIteration(node, epoch)
        case .livenessCheck(let node, let epoch): try runLivenessCheck(node, epoch)
        case .written(let write, let node, let epoch): try written(write, node, epoch)
        case .watermarkWritten(let entries, let node, let epoch):
            try watermarkWritten(entries, node, epoch)
        case .flush(let node): try flush(node)
        case .start(let node): try start(node)
        case .filesCopied(let node, let epoch): finishCopyingFiles(node, epoch)
        case .arrival(let bytes, let node): try arrive(bytes, node)
        case .faultBegins(let number): try begin(faults[number - 1])
        case .faultEnds(let number): try end(number)
        case .leadershipEnds(let node, let fault): cutOff(node, by: fault)
        case .client(let client): try beginOperation(client)
        case .attempt(let client, let number): attempt(client, number)
        case .response(let outcome): try answer(outcome)
        case .timeout(let client, let attempt): timeOut(client, attempt)
        case .job(let job, let node, let epoch): try run(job, node, epoch)
        case .poll(let client): poll(client)
        case .sync(let response): try receive(response)
        case .device(let number): beginRequest(number)
        case .request(let request, let node): serve(request, node)
        case .deviceResponse(let response): try handleResponse(response)
        case .read(let node): try read(node)
        case .keyRotation: rotateServerKeys()
        case .retention: try runRetention()
        case .delayedEvents: try runDelayedEvents()
        case .delivery: try advanceDeliveryCursor()
        case .groups: try runGroups()
        case .mediaStore: try runMediaStore()
        case .accounts: try raceForAccounts()
        case .conversations: try runConversations()
        case .upgrade(let step): try run(step)
        case .regionRecovery: try runRegionRecovery()
        case .sampleConnectivity: sampleConnectivity()
        case .stutter(let node, let fault): stutter(node, fault: fault)
        case .checkProgress: try checkProgress()
        case .heal: try healFaults()
        case .checkConvergence: try checkConvergence()
        case .clusterOperator(let attempt): administer(attempt)
        case .decommission(let node): try decommission(node)
        case .hanging(let node, let epoch, let since): try checkHanging(node, epoch, since: since)
        case .schedulerHanging(let node, let epoch, let since):
            try checkSchedulerHanging(node, epoch, since: since)
        }
    }

    var now: UInt64 { trueTime.now }

    package var faultCount: Int { faults.count }

    func note(_ text: @autoclosure () -> String) { trace.add("\(Span.text(now))  \(text())") }

    // MARK: After the storm

    /// Ends all faults. From this point the cluster must converge in bounded time.
    private func healFaults() throws {
        note("all faults ended; recovery started")
        isHealed = true
        for node in nodes {
            node.diskHangsUntil = min(node.diskHangsUntil, now)
            node.schedulerHangsUntil = min(node.schedulerHangsUntil, now)
        }
        for number in activeFaults.keys.sorted() { try end(number) }
        for (number, node) in nodes.enumerated() where !node.isUp { try start(number) }
        population.isClosing = true
        closesSince = now
        // Keep losing some messages, because no component may rely on a later request to make up
        // for a loss.
        network.losesAtLeast(.perMille(50))
        events.add(.checkConvergence, at: now + Span.milliseconds(500))
    }

    /// Checks whether the cluster has converged, and throws if a deadline has passed.
    private func checkConvergence() throws {
        let passed = now - closesSince
        writeToDivergedKeyPartition()
        // The later rounds start with the leaders in place, because a move could hide a lost
        // message.
        if population.isIdle, devices.isIdle(at: now), areMembersSettled, isEqual, areDisksHealthy,
            isAllClosed, placementProblem == nil, finalRoundsLeft > 1 || isAtRest,
            finalRoundsLeft > 1 || snapshotProblem == nil, delayed.pending.isEmpty,
            groups.checker.problem == nil, groups.planned.isEmpty,
            try upgradeProblem == nil, try areMessagesApplied
        {
            if report.settledAfter == 0 {
                report.settledAfter = passed
                try changeKeyRow()
            }
            finalRoundsLeft -= 1
            report.isSettled = finalRoundsLeft == 0
            guard !report.isSettled else { return }
            closesSince = now
            population.closeAgain()
            for client in population.clients.indices {
                events.add(.client(client), at: now + population.pause())
            }
            // A new round has started, so the deadlines below apply to it from the next check.
            return events.add(.checkConvergence, at: now + Span.milliseconds(500))
        }
        guard population.isIdle || passed < Span.seconds(30) else {
            let waiting = population.clients.filter { $0.operation != nil }
                .map { "\($0.user): \($0.operation!.goal) of \($0.operation!.partition)" }
            throw Violation(
                "all requests complete after recovery",
                "still pending after 30 s without a fault: \(waiting.joined(separator: ", "))"
            )
        }
        guard passed < Span.seconds(120) else {
            guard areMembersSettled else {
                throw Violation(
                    "all partitions have the same voters, and all other nodes are learners",
                    "after 120 s without a fault: \(memberships)"
                )
            }
            if let problem = try upgradeProblem {
                throw Violation(
                    "an upgrade can be finalized or rolled back after recovery",
                    "after 120 s without a fault, \(problem)"
                )
            }
            try checkPlacementAtDeadline()
            if let problem = groups.checker.problem {
                throw Violation("the rooms match their groups after recovery", problem)
            }
            guard delayed.pending.isEmpty else {
                throw Violation(
                    "every delayed event fires after recovery",
                    "after 120 s without a fault, \(delayed.pending.count) events are pending"
                )
            }
            if isEqual, let problem = snapshotProblem {
                throw Violation(
                    "every replica truncates its log after recovery",
                    "after 120 s without a fault, \(problem)"
                )
            }
            guard isAllClosed || !isEqual else {
                throw Violation(
                    "the closed timestamp covers all entries after recovery",
                    "after 120 s without a fault, a backup would omit the latest entries"
                )
            }
            throw Violation(
                "all replicas converge after recovery",
                "after 120 s without a fault: \(positions)"
            )
        }
        // Corruption in entries that are never read remains until the node has scrubbed its whole
        // log.
        for place in present where nodes[place].disk.isCorrupt { try nodes[place].process?.scrub() }
        events.add(.checkConvergence, at: now + Span.milliseconds(500))
    }

    private var isEqual: Bool {
        present.map { nodes[$0] }.allSatisfy { node in
            histories.indices.allSatisfy { node.applied[$0] == histories[$0].lastCommitted }
        }
    }

    /// Whether a cut at any node's closed timestamp includes all entries. Backups upload such a
    /// cut.
    private var isAllClosed: Bool {
        let last = histories.map(\.lastClock).max() ?? .zero
        return present.count < 2
            || present.allSatisfy { number in
                guard let node = nodes[number].process?.node else { return false }
                return slots.partitions.allSatisfy { node.closedTimestamp($0) >= last }
            }
    }

    private var areDisksHealthy: Bool { present.allSatisfy { nodes[$0].disk.isHealthy } }

    /// Whether every partition has applied all outbox messages addressed to it.
    private var areMessagesApplied: Bool {
        get throws {
            guard let view = nodes[present[0]].process?.node.view() else { return true }
            // The node is still fetching the data that it lost.
            guard view.withheld.isEmpty else { return false }
            for source in slots.partitions {
                for (target, last) in try view.reader(source).outboxNumbers() {
                    let rows = view.reader(target)
                    let received = try rows.counter(rows.keys.inboxSequence(source))
                    if received == last { continue }
                    // Lost entries may have sent later messages, or received the last ones.
                    let sender = view.reader(source)
                    guard recovery.restarted.contains(received > last ? source : target),
                        try received > last || sender[sender.keys.outboxRow(target, last)] == nil
                    else { return false }
                }
            }
            return true
        }
    }

    private var positions: String {
        present.map { nodes[$0] }.map { node in
            "node \(node.id) applied \(node.applied)"
                + (node.disk.isHealthy
                    ? "" : " and has corrupt rows: \(node.disk.corruptRows)")
        }.joined(separator: "; ")
    }
}

/// A bounded buffer of text lines that describe the most recent events.
package struct Trace: Sendable {
    private static var linesMax: Int { 80 }
    package private(set) var lines: [String] = []

    mutating func add(_ line: String) {
        lines.append(line)
        if lines.count > Self.linesMax * 2 { lines.removeFirst(Self.linesMax) }
    }
}
