import Encryption
import Homeserver
import Keyspace
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Reading

/// A whole cluster in one thread: production nodes, and around them a network, disks, clocks and people
/// that a seed makes up. The same seed gives the same run, event for event.
package final class Simulation {
    /// What happens next somewhere. What is for a process names its life: a later one ignores it.
    /// Small ones are moved at less cost, and most are small.
    enum Event {
        case turn(node: Int, life: UInt64)
        case watch(node: Int, life: UInt64)
        indirect case written(StorageWrite, node: Int, life: UInt64)
        case marked([MarkEntry], node: Int, life: UInt64)
        case flush(node: Int)
        case start(node: Int)
        /// What another node said, as it travels.
        case arrival([UInt8], node: Int)
        case faultBegins(Int)
        case faultEnds(Int)
        /// Somebody began to lead a moment ago, which is enough.
        case reignEnds(node: Int, fault: Int)
        case client(Int)
        case attempt(client: Int, number: UInt64)
        indirect case answer(NodeOutput.Outcome)
        /// A client has waited long enough for an answer.
        case impatience(client: Int, attempt: UInt64)
        /// Something for the reading pool of a node.
        case job(NodeReading.Job, node: Int, life: UInt64)
        case poll(client: Int)
        indirect case sync(NodeOutput.Sync)
        /// Another device of somebody does something.
        case device(Int)
        indirect case request(Device.Request, node: Int)
        indirect case told(DeviceAnswer)
        /// Somebody reads something at a node.
        case read(node: Int)
        case mending
        case look
        /// The cluster's operator tries the next thing, or the last one again.
        case staff(attempt: UInt64)
        /// A node that was removed goes, if it may.
        case farewell(node: Int)
        /// A disk may have hung since then.
        case hanging(node: Int, life: UInt64, since: UInt64)
        /// So may a host.
        case hostHanging(node: Int, life: UInt64, since: UInt64)
    }

    package let options: SimulationOptions
    let truth = TrueTime()
    let places: Places
    let map: PartitionMap
    let cluster: ClusterRing
    var events = EventHeap<Event>()
    var network: Network
    var nodes: [SimulatedNode] = []
    var histories: [ReplicaHistory]
    /// What all disks were ever given.
    let witness = RecordWitness()
    var people: Population
    var staff = Operator()
    var devices: Devices
    let faults: [Fault]
    /// Those that join later among them.
    private let machineCount: Int
    /// What each fault that lasts did, for its end to undo.
    var underWay: [Int: FaultEffect] = [:]
    /// When everything is mended, and whether it was.
    let storm: UInt64
    var isMended = false
    /// Since when nothing new is asked for but what everybody asks last.
    private var closesSince: UInt64 = 0
    /// How often everybody asks for something last, and then lets the cluster fall silent.
    private var silences = 3
    package internal(set) var report = SimulationReport()
    /// What happened last, for whoever has to understand it.
    package internal(set) var trace = Trace()
    /// Stands for all events so far, in their order.
    var fingerprint: UInt64 = 0
    var disks: Chance
    var machines: Chance
    /// The last node whose disk has lost something.
    var wounded: Int?
    /// When the last disk that was full has room again.
    var spaceReturns: UInt64 = 0

    package init(_ options: SimulationOptions) throws {
        self.options = options
        places = Places(dataPartitions: options.partitions)
        map = PartitionMap(count: options.partitions)
        storm = Span.seconds(options.seconds)
        disks = Chance(options.seed, .disks)
        machines = Chance(options.seed, .machines)
        let usual = FaultPlan.draw(options.faults, until: storm, Chance(options.seed, .faults))
        let changes = MemberPlan.draw(
            options.members,
            founders: options.nodes,
            behind: usual,
            until: storm,
            Chance(options.seed, .members)
        )
        faults = usual + changes
        machineCount = options.nodes + changes.count { $0.machine != nil }
        network = Network(options.network, nodes: machineCount, Chance(options.seed, .network))
        let secret = Shared(Chance(options.seed, .secrets))
        func random(_ count: Int) -> [UInt8] {
            secret.change { secret in
                (0..<count).map { _ in UInt8(truncatingIfNeeded: secret.next()) }
            }
        }
        cluster = ClusterRing.create(
            root: SecretKey(random(32)),
            milliseconds: MachineClock.firstDate.milliseconds,
            random: random
        )
        people = Population(
            options.clients,
            map,
            nodes: options.nodes,
            Chance(options.seed, .clients)
        )
        devices = Devices(
            clients: options.clients.clients,
            Chance(options.seed, .devices)
        )
        histories = places.partitions.map { ReplicaHistory($0) }
        try found()
    }

    /// All nodes begin one cluster together, each on its own disk.
    private func found() throws {
        let id = ClusterID(bytes: cluster.clusterID)
        let voters = (1...options.nodes).map { ReplicaID(of: NodeID(UInt32($0))) }
        for number in 0..<machineCount {
            let drift = Int64(machines.below(options.driftPerMillion * 2 + 1))
            let clock = MachineClock(
                truth,
                driftPerMillion: drift - Int64(options.driftPerMillion),
                first: Span.seconds(machines.within(1...100_000))
            )
            let node = SimulatedNode(
                NodeID(UInt32(number) + 1),
                places,
                clock,
                witness,
                appendBytes: options.appendBytes
            )
            nodes.append(node)
            guard number < voters.count else { continue }
            try node.disk.found(id, as: voters[number], of: voters)
            node.standing = .member
            events.add(.start(node: number), at: Span.milliseconds(machines.below(500)))
            events.add(.flush(node: number), at: machines.within(options.flushGap))
            events.add(.read(node: number), at: Span.seconds(2))
        }
        for fault in faults where !options.without.contains(fault.number) {
            events.add(.faultBegins(fault.number), at: fault.begins)
        }
        for client in people.clients.indices {
            events.add(.client(client), at: Span.seconds(2) + people.pause())
        }
        for device in devices.all.indices {
            events.add(.device(device), at: Span.seconds(3) + devices.pause())
        }
        events.add(.mending, at: storm)
    }

    // MARK: Running

    /// Runs until everything was mended and all agree. Throws the first promise that was broken.
    package func run() throws {
        while !report.isSettled {
            guard let (time, event) = events.next() else {
                preconditionFailure("clocks never stand still")
            }
            truth.advance(to: time)
            report.events += 1
            RowDigests.mix(time, into: &fingerprint)
            try handle(event)
        }
        try settleAccounts()
        try checkFollowers()
        try checkDevices()
        report.nanoseconds = truth.now
        report.leaderChanges = histories.reduce(0) { $0 + $1.leaderChanges }
        report.fingerprint = fingerprint
        for node in nodes { node.end() }
    }

    private func handle(_ event: Event) throws {
        switch event {
        case .turn(let node, let life): try turn(node, life)
        case .watch(let node, let life): try watch(node, life)
        case .written(let write, let node, let life): try written(write, node, life)
        case .marked(let entries, let node, let life): try marked(entries, node, life)
        case .flush(let node): try flush(node)
        case .start(let node): try start(node)
        case .arrival(let letter, let node): try arrive(letter, node)
        case .faultBegins(let number): try begin(faults[number - 1])
        case .faultEnds(let number): try end(number)
        case .reignEnds(let node, let fault): cutOff(node, by: fault)
        case .client(let client): try beginErrand(client)
        case .attempt(let client, let number): attempt(client, number)
        case .answer(let outcome): try answer(outcome)
        case .impatience(let client, let attempt): losePatience(client, attempt)
        case .job(let job, let node, let life): try run(job, node, life)
        case .poll(let client): poll(client)
        case .sync(let answer): try hear(answer)
        case .device(let number): beginRequest(number)
        case .request(let request, let node): serve(request, node)
        case .told(let answer): try hear(answer)
        case .read(let node): read(node)
        case .mending: try mend()
        case .look: try look()
        case .staff(let attempt): administer(attempt)
        case .farewell(let node): try dismiss(node)
        case .hanging(let node, let life, let since): try checkHanging(node, life, since: since)
        case .hostHanging(let node, let life, let since):
            try checkHostHanging(node, life, since: since)
        }
    }

    var now: UInt64 { truth.now }

    package var faultCount: Int { faults.count }

    func note(_ text: @autoclosure () -> String) { trace.add("\(Span.text(now))  \(text())") }

    // MARK: After the storm

    /// Nothing goes wrong any more: from here on, everything has to come right in bounded time.
    private func mend() throws {
        note("everything is mended")
        isMended = true
        for node in nodes {
            node.diskHangsUntil = min(node.diskHangsUntil, now)
            node.hostHangsUntil = min(node.hostHangsUntil, now)
        }
        for number in underWay.keys.sorted() { try end(number) }
        for (number, node) in nodes.enumerated() where !node.isUp { try start(number) }
        people.isClosing = true
        closesSince = now
        // No network is perfect, and nobody may count on the next request to make up for what was lost.
        network.losesAtLeast(.perMille(50))
        events.add(.look, at: now + Span.milliseconds(500))
    }

    /// Looks whether it has.
    private func look() throws {
        let passed = now - closesSince
        if people.isIdle, devices.isIdle(at: now), areMembersSettled, isEqual, areDisksSound,
            isAllClosed, try areMessagesFolded
        {
            if report.settledAfter == 0 { report.settledAfter = passed }
            silences -= 1
            report.isSettled = silences == 0
            guard !report.isSettled else { return }
            closesSince = now
            people.closeAgain()
            for client in people.clients.indices {
                events.add(.client(client), at: now + people.pause())
            }
            // A new round: what is asked below is asked of this one.
            return events.add(.look, at: now + Span.milliseconds(500))
        }
        guard people.isIdle || passed < Span.seconds(30) else {
            let waiting = people.clients.filter { $0.errand != nil }
                .map { "\($0.user): \($0.errand!.goal) of \($0.errand!.partition)" }
            throw Violation(
                "all requests are answered once all is mended",
                "after 30 s without a fault these wait: \(waiting.joined(separator: ", "))"
            )
        }
        guard passed < Span.seconds(120) else {
            guard areMembersSettled else {
                throw Violation(
                    "all partitions have the same voters, and all other nodes as learners",
                    "after 120 s without a fault: \(memberships)"
                )
            }
            guard isAllClosed || !isEqual else {
                throw Violation(
                    "all that was recorded is closed once all is mended",
                    "after 120 s without a fault, backups would lack the end of it"
                )
            }
            throw Violation(
                "all replicas are equal once all is mended",
                "after 120 s without a fault: \(positions)"
            )
        }
        // What nobody reads is damaged all the same, until a node has read its whole log once more.
        for place in present where nodes[place].disk.isDamaged { try nodes[place].process?.scrub() }
        events.add(.look, at: now + Span.milliseconds(500))
    }

    private var isEqual: Bool {
        present.map { nodes[$0] }.allSatisfy { node in
            histories.indices.allSatisfy { node.applied[$0] == histories[$0].lastCommitted }
        }
    }

    /// Whether a cut at the closed time of any node has all records: that is what backups ship.
    private var isAllClosed: Bool {
        let last = histories.map(\.lastClock).max() ?? .zero
        return present.count < 2
            || present.allSatisfy { number in
                guard let node = nodes[number].process?.node else { return false }
                return places.partitions.allSatisfy { node.closed($0) >= last }
            }
    }

    private var areDisksSound: Bool { present.allSatisfy { nodes[$0].disk.isSound } }

    /// Whether every partition has folded what others told it.
    private var areMessagesFolded: Bool {
        get throws {
            guard let view = nodes[present[0]].process?.node.view() else { return true }
            // What it lost is on its way to it.
            guard view.withheld.isEmpty else { return false }
            for source in places.partitions {
                for (target, last) in try view.reader(source).outboxNumbers() {
                    let rows = view.reader(target)
                    guard try rows.counter(rows.keys.inboxSequence(source)) == last else {
                        return false
                    }
                }
            }
            return true
        }
    }

    private var positions: String {
        present.map { nodes[$0] }.map { node in
            "node \(node.id) applied \(node.applied)"
                + (node.disk.isSound ? "" : ", and its disk is not sound: \(node.disk.damaged)")
        }.joined(separator: "; ")
    }
}

/// The last things that happened, as lines.
package struct Trace: Sendable {
    private static var linesMax: Int { 80 }
    package private(set) var lines: [String] = []

    mutating func add(_ line: String) {
        lines.append(line)
        if lines.count > Self.linesMax * 2 { lines.removeFirst(Self.linesMax) }
    }
}

/// What a run was made of.
package struct SimulationReport: Sendable {
    package var nanoseconds: UInt64 = 0
    package var events = 0
    package var turns = 0
    package var requests = 0
    package var faults = 0
    package var leaderChanges = 0
    package var restarts = 0
    /// From the last fault until all agreed.
    package var settledAfter: UInt64 = 0
    package var isSettled = false
    /// The same for the same seed and options, whatever else changes.
    package var fingerprint: UInt64 = 0

    package init() {}

    package var minutes: Double { Double(nanoseconds) / 60e9 }

    /// Whether enough happened for a run to mean anything, on average over a minute.
    package var hasEnoughLoad: Bool {
        Double(requests) >= 600 * minutes && Double(faults) >= 6 * minutes
            && Double(leaderChanges) >= minutes
    }

    package static func + (one: SimulationReport, other: SimulationReport) -> SimulationReport {
        var sum = one
        sum.nanoseconds += other.nanoseconds
        sum.events += other.events
        sum.turns += other.turns
        sum.requests += other.requests
        sum.faults += other.faults
        sum.leaderChanges += other.leaderChanges
        sum.restarts += other.restarts
        sum.settledAfter = max(one.settledAfter, other.settledAfter)
        sum.fingerprint = one.fingerprint &* 31 &+ other.fingerprint
        return sum
    }
}
