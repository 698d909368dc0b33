import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// A fixture that runs the Raft scheduler over one partition, with the disk and the clock under the
/// test's control.
struct SchedulerFixture {
    typealias Keys = KeyDirectory<MemoryKeyValueStore>

    static let partition = PartitionID(1)
    let memory = MemoryNode()
    let factory: ReplicaFactory
    var scheduler: ReplicaScheduler
    /// The log batches that were submitted to the disk but are not yet written.
    var unwritten: [LogBatch] = []
    var wall: WallTime = 1_700_000_000_000

    init(
        voters: [UInt64] = [1],
        release: Release = .current,
        _ configure: (inout RaftSettings) -> Void = { _ in }
    ) throws {
        var settings = SchedulerSettings()
        settings.release = release
        scheduler = ReplicaScheduler(settings: settings)
        var log = try MessageLog.recover(Self.partition, from: memory.log, watermark: nil).log
        var bootstrap = Bootstrap(
            ClusterID(high: 1, low: 2),
            clock: HybridTimestamp(wall)
        )
        try bootstrap.begin(&log, voters: voters.map { ReplicaID($0) })
        try memory.log.write(bootstrap.rows, sync: true)
        log.markDurable(log.tail)
        var factory = ReplicaFactory(
            map: PartitionMap(count: 1),
            rows: memory.state,
            keys: Keys(store: memory.state, ring: memory.ring),
            server: ServerName(trusted: "test.example")
        )
        configure(&factory.raft)
        self.factory = factory
        scheduler.add(try factory.replica(of: log, seed: [UInt8](repeating: 3, count: 32)))
        if voters == [1] {
            scheduler.campaign(Self.partition)
            try settle()
        }
    }

    /// Runs one iteration. Its rows are written immediately, and its log batch waits for `sync()`.
    mutating func run(_ inputs: [SchedulerInput] = []) throws -> SchedulerOutput {
        wall = wall.adding(milliseconds: 1)
        let output = try scheduler.run(inputs, now: wall)
        if let log = output.log { unwritten.append(log) }
        if !output.state.isEmpty { try memory.state.write(output.state, sync: false) }
        return output
    }

    /// Writes all pending log batches and runs one iteration that reports them as synced.
    mutating func sync() throws -> SchedulerOutput {
        guard let last = unwritten.last else { return try run() }
        for batch in unwritten { try memory.log.write(batch.rows, sync: true) }
        unwritten = []
        return try run([.logSynced(batch: last.id)])
    }

    /// Replaces the local replica with a later generation that a leader has addressed.
    mutating func replace(with id: ReplicaID) throws {
        var message = Message(.heartbeat, to: id, term: Term(6))
        message.from = ReplicaID(2)
        _ = try run([.message(Self.partition, message)])
        var factory = factory
        factory.rows = MemoryNode().state
        var rows = WriteBatch()
        let log = MessageLog.begin(Self.partition, as: id, in: memory.log, into: &rows)
        scheduler.begin(
            try factory.replica(of: log, seed: [UInt8](repeating: 4, count: 32)),
            rows: rows
        )
    }

    /// Runs iterations until no writes are pending.
    mutating func settle() throws {
        _ = try run()
        while !unwritten.isEmpty { _ = try sync() }
        _ = try run()
    }

    var records: Int {
        get throws { try memory.log.rows(in: LogFamilies.records).count }
    }

    static func receipt(
        _ user: Int,
        room: RoomID = "!room:test.example",
        token: UInt64
    ) -> SchedulerInput {
        let receipt = Receipt(
            userID: "@user\(user):test.example",
            type: "m.read",
            thread: "",
            eventID: "$event\(token)",
            position: token,
            timestamp: 5
        )
        return .receipts(
            partition,
            ReceiptsSet(roomID: room, receipts: [receipt]),
            token: token
        )
    }
}

extension SchedulerOutput {
    /// The tokens of the commands that succeeded.
    var succeeded: [UInt64] {
        responses.compactMap { response in
            guard case .command(let token, .completed) = response else { return nil }
            return token
        }
    }

    var unknown: [UInt64] {
        responses.compactMap { response in
            guard case .command(let token, .outcomeUnknown) = response else { return nil }
            return token
        }
    }
}

/// Tests of single iterations of `ReplicaScheduler`: durability ordering, receipt batching and
/// leader changes.
@Suite("Raft scheduler iterations")
struct ReplicaSchedulerTests {
    /// The simulator found this case: a disk hung for seconds while a corrupt replica was rebuilt.
    @Test(
        "A replica's pending writes are not acknowledged after the replica is replaced",
        arguments: [false, true]
    )
    func lateAcknowledgement(isReplaced: Bool) throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        _ = try world.run()
        var request = Message(.vote, to: ReplicaID(1), term: Term(5))
        request.from = ReplicaID(2)
        request.index = LogIndex(9)
        request.logTerm = Term(4)
        let output = try world.run([.message(SchedulerFixture.partition, request)])
        #expect(output.messages.isEmpty, "the disk does not have it")
        if isReplaced { try world.replace(with: ReplicaID(of: NodeID(1), generation: 9)) }
        _ = try world.run()
        let votes = try world.sync().messages.filter { $0.1.kind == .voteResponse }
        #expect(votes.count == (isReplaced ? 0 : 1))
    }

    @Test(
        "A node reports a removed replica until it is replaced, and peers ignore its position"
    )
    func removedReplicaHeartbeats() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        func states() throws -> [ReplicaHeartbeat.State] {
            let ticks = Array(
                repeating: SchedulerInput.tick,
                count: Int(SchedulerSettings().heartbeatTicks)
            )
            let output = try world.run(
                [.support(NodeSupport(), now: MonotonicTime(nanoseconds: 1))] + ticks
            )
            for case .heartbeat(let replicaHeartbeat) in output.peerMessages.lazy.map(\.message) {
                return replicaHeartbeat.replicas.map(\.state)
            }
            return []
        }
        #expect(try states() == [.follower(.none)])
        try world.replace(with: ReplicaID(of: NodeID(1), generation: 9))
        #expect(try states() == [.follower(.none)])

        var other = try SchedulerFixture(voters: [1, 2, 3])
        var lead = Message(.append, to: ReplicaID(1), term: Term(5))
        lead.from = ReplicaID(2)
        (lead.logTerm, lead.index, lead.commit) = (Term(1), LogIndex(1), LogIndex(1))
        _ = try other.run([.message(SchedulerFixture.partition, lead)])
        func replicaHeartbeat(_ state: ReplicaHeartbeat.State, _ commit: UInt64) -> ReplicaHeartbeat
        {
            ReplicaHeartbeat(
                partition: SchedulerFixture.partition,
                replica: ReplicaID(2),
                term: Term(1),
                state: state,
                commit: LogIndex(commit),
                closed: .none
            )
        }
        let coalesced = CoalescedHeartbeat(
            from: NodeID(2),
            number: 1,
            lastReceived: 0,
            wallTime: other.wall,
            floor: .zero,
            replicas: [replicaHeartbeat(.gone, 0), replicaHeartbeat(.follower(.none), 1)]
        )
        _ = try other.run([.heartbeat(coalesced)])
        let committed = other.scheduler.statuses().first?.committed
        #expect(committed == LogIndex(1))
        let seen = other.scheduler.clusterStatus()?.nodes.first { $0.id == NodeID(2) }
        #expect(seen?.behind == 0)
    }

    @Test(
        "Receipts within the batching window form one entry and are acknowledged once it is durable"
    )
    func receipts() throws {
        var world = try SchedulerFixture()
        let before = try world.records
        // The first receipt after a pause is written immediately, because no others may follow.
        #expect(try world.run([SchedulerFixture.receipt(0, token: 1)]).succeeded == [])
        #expect(world.unwritten.count == 1)
        #expect(try world.sync().succeeded == [1])
        #expect(try world.records == before + 1)

        for user in 1...100 {
            let output = try world.run([SchedulerFixture.receipt(user, token: UInt64(user) + 1)])
            #expect(output.succeeded.isEmpty && output.log == nil)
        }
        #expect(try world.run([.tick, .tick]).log == nil)
        #expect(try world.run([.tick]).log?.entries == 1, "the window is over")
        #expect(try world.run().succeeded.isEmpty, "not before the disk has it")
        #expect(Set(try world.sync().succeeded) == Set(2...101))
        #expect(try world.records == before + 2)
    }

    @Test("Of batched receipts from one user, the furthest wins regardless of arrival order")
    func slowerDevice() throws {
        var world = try SchedulerFixture()
        let inputs = [SchedulerFixture.receipt(1, token: 9), SchedulerFixture.receipt(1, token: 3)]
        #expect(try world.run(inputs).log?.entries == 1)
        #expect(Set(try world.sync().succeeded) == [3, 9])
        let log = try MessageLog.recover(
            SchedulerFixture.partition,
            from: world.memory.log,
            watermark: nil
        ).log
        let record = try log.record(at: log.lastIndex)
        let facts = try EntryBody.decode(record.entry.body[...])
        guard case .receiptsSet(let set) = try #require(facts.first) else {
            Issue.record("no receipts")
            return
        }
        #expect(set.receipts.map(\.position) == [9])
    }

    @Test("A burst of receipts in one iteration forms one entry with each user's last receipt")
    func burst() throws {
        var world = try SchedulerFixture()
        let room: RoomID = "!other:test.example"
        let inputs =
            (1...50).map { SchedulerFixture.receipt($0, token: UInt64($0)) }
            + (1...50).map { SchedulerFixture.receipt($0, token: UInt64($0) + 50) }
            + [SchedulerFixture.receipt(1, room: room, token: 101)]
        #expect(try world.run(inputs).log?.entries == 1)
        #expect(try world.sync().succeeded.count == 101)
        let log = try MessageLog.recover(
            SchedulerFixture.partition,
            from: world.memory.log,
            watermark: nil
        ).log
        let record = try log.record(at: log.lastIndex)
        let facts = try EntryBody.decode(record.entry.body[...])
        let sets = facts.compactMap { fact -> ReceiptsSet? in
            guard case .receiptsSet(let set) = fact else { return nil }
            return set
        }
        #expect(sets.map(\.receipts.count) == [50, 1] && facts.count == 2)
        #expect(sets[0].receipts.map(\.position) == Array(51...100))
        #expect(sets[1].roomID == room)
    }

    @Test("Pending receipts fail explicitly when leadership is lost")
    func receiptsOfAFormerLeader() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        try world.lead()
        _ = try world.run([SchedulerFixture.receipt(1, token: 1)])
        _ = try world.run([SchedulerFixture.receipt(2, token: 2)])
        let term = try #require(world.replica?.raft.term)
        var heartbeat = Message(
            .heartbeat,
            from: ReplicaID(2),
            to: ReplicaID(1),
            term: Term(term.raw + 1)
        )
        heartbeat.commit = .zero
        let output = try world.run([.message(SchedulerFixture.partition, heartbeat)])
        #expect(output.unknown == [1], "its entry may or may not be committed")
        let refused = output.responses.contains { response in
            guard case .command(2, .unavailable) = response else { return false }
            return true
        }
        #expect(refused, "nothing happened to the other")
    }

    @Test("A change of only the commit index causes no disk write")
    func commitAlone() throws {
        var world = try SchedulerFixture()
        let submitted = try world.run([SchedulerFixture.receipt(1, token: 1)])
        #expect(submitted.log?.watermarks.count == 1)
        let committed = try world.sync()
        #expect(committed.succeeded == [1])
        #expect(committed.log == nil, "no row, no sync, no mark")
    }

    @Test("An acknowledgement that needs no write still waits for the batch on which it depends")
    func repeatedAppend() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: Term(1))
        (append.logTerm, append.index) = (Term(1), LogIndex(1))
        append.entries = [Entry(term: Term(1), index: LogIndex(2))]
        func acknowledged(_ output: SchedulerOutput) -> Int {
            output.messages.count { $0.1.kind == .appendResponse }
        }
        let first = try world.run([.message(SchedulerFixture.partition, append)])
        #expect(first.log?.entries == 1 && acknowledged(first) == 0)
        let again = try world.run([.message(SchedulerFixture.partition, append)])
        #expect(again.log == nil && acknowledged(again) == 0)
        #expect(acknowledged(try world.sync()) == 2)
        // No write is in flight any more, so the next acknowledgement is sent immediately.
        #expect(acknowledged(try world.run([.message(SchedulerFixture.partition, append)])) == 1)
    }

    @Test("A lease that expired during a stall does not serve queued reads")
    func stall() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3]) {
            $0.readMode = .lease
            $0.usesStoreLiveness = true
        }
        try world.lead()
        let received = [2, 3].map {
            SupportView.Received(by: ReplicaID($0), epoch: 1, remainingTicks: 20)
        }
        world.scheduler.with(SchedulerFixture.partition) {
            $0.raft.support(SupportView(given: [], received: received))
        }
        let read = SchedulerInput.read([SchedulerFixture.partition], token: 7)
        func isServed(_ output: SchedulerOutput) -> Bool {
            output.responses.contains { response in
                guard case .read(7, .some) = response else { return false }
                return true
            }
        }
        #expect(isServed(try world.run([read])), "the lease holds")
        var counter = TickCounter(startingAt: .zero)
        let missed = counter.ticks(until: MonotonicTime(nanoseconds: 5_000_000_000))
        #expect(missed == 50)
        let ticks = [SchedulerInput](repeating: .tick, count: missed)
        #expect(!isServed(try world.run(ticks + [read])), "the lease expired before the read")
    }

    @Test("Missed ticks are all reported, up to a limit")
    func ticks() {
        var counter = TickCounter(startingAt: MonotonicTime(nanoseconds: 1_000))
        func ticks(until nanoseconds: UInt64) -> Int {
            counter.ticks(until: MonotonicTime(nanoseconds: nanoseconds))
        }
        #expect(ticks(until: 100_000_999) == 0)
        #expect(ticks(until: 100_001_000) == 1)
        #expect(ticks(until: 350_000_000) == 2)
        #expect(
            counter.next.nanoseconds == 400_001_000,
            "being late once does not make all that follow late"
        )
        #expect(ticks(until: 8 * 3_600 * 1_000_000_000) == Int(TickCounter.ticksMax))
        #expect(ticks(until: 8 * 3_600 * 1_000_000_000 + 1) == 0)
    }

    @Test("A vote is sent only after it is durable")
    func voteAfterSync() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        var ask = Message(.vote, from: ReplicaID(2), to: ReplicaID(1), term: Term(5))
        (ask.logTerm, ask.index) = (Term(1), LogIndex(1))
        let asked = try world.run([.message(SchedulerFixture.partition, ask)])
        #expect(asked.log?.mustSync == true)
        #expect(!asked.messages.contains { $0.1.kind == .voteResponse })
        let synced = try world.sync()
        let votes = synced.messages.filter { $0.1.kind == .voteResponse }
        #expect(votes.count == 1)
        #expect(votes.first?.1.to == ReplicaID(2) && votes.first?.1.rejects == false)
    }

    @Test("Losing and regaining leadership within one iteration is detected")
    func leaderAgain() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        try world.lead()
        let replica = try #require(world.replica)
        #expect(replica.isReady)
        _ = try world.run([SchedulerFixture.receipt(1, token: 1)])
        let term = replica.raft.term.raw
        var inputs: [SchedulerInput] = []
        func step(_ message: Message) {
            inputs.append(.message(SchedulerFixture.partition, message))
        }
        step(Message(.heartbeat, from: ReplicaID(2), to: ReplicaID(1), term: Term(term + 1)))
        step(Message(.timeoutNow, from: ReplicaID(2), to: ReplicaID(1), term: Term(term + 1)))
        for peer in [2, 3] as [UInt64] {
            step(
                Message(
                    .voteResponse,
                    from: ReplicaID(peer),
                    to: ReplicaID(1),
                    term: Term(term + 2)
                )
            )
        }
        // This command arrives in the same iteration and must not be decided on the old term's
        // state.
        inputs.append(SchedulerFixture.receipt(2, token: 2))
        let output = try world.run(inputs)
        #expect(output.unknown == [1], "the old term's proposal has an unknown outcome")
        let refused = output.responses.contains { response in
            guard case .command(2, .unavailable) = response else { return false }
            return true
        }
        #expect(refused)
        #expect(world.replica?.raft.isLeader == false, "its own vote is not on disk")
        _ = try world.sync()
        let after = try #require(world.replica)
        #expect(after.raft.isLeader && after.raft.term == Term(term + 2), "the scene is set")
        #expect(!after.isReady, "the new term's first entry is not applied")
    }

    @Test("A membership change of an unknown version stops the node and keeps the replica")
    func unreadableChange() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: Term(2))
        (append.logTerm, append.index) = (Term(1), LogIndex(1))
        append.entries = [
            Entry(term: Term(2), index: LogIndex(2), kind: .changeV2, payload: [0xFF])
        ]
        append.commit = LogIndex(2)
        _ = try world.run([.message(SchedulerFixture.partition, append)])
        #expect(throws: UnsupportedFormat.self) { try world.sync() }
        #expect(world.replica != nil)
    }

    @Test("A new leader timestamps entries above all its existing entries, committed or not")
    func stampsAbove() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        // This is close to the largest clock offset that a node accepts.
        let ahead = HybridTimestamp(world.wall.adding(milliseconds: 400))
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: Term(2))
        (append.logTerm, append.index) = (Term(1), LogIndex(1))
        let payload = EntryEnvelope.encode(
            clock: ahead,
            body: EntryBody.encode([])
        )
        append.entries = [Entry(term: Term(2), index: LogIndex(2), payload: payload)]
        _ = try world.run([.message(SchedulerFixture.partition, append)])
        _ = try world.sync()
        try world.lead()
        _ = try world.run([SchedulerFixture.receipt(1, token: 1)])
        _ = try world.sync()
        let log = try MessageLog.recover(
            SchedulerFixture.partition,
            from: world.memory.log,
            watermark: nil
        ).log
        try #require(log.lastIndex == LogIndex(4))
        let clocks = try (1...log.lastIndex.raw).map {
            try log.record(at: LogIndex($0)).header.clock
        }
        #expect(clocks == clocks.sorted())
        #expect(clocks[2] == ahead, "the first record of a term takes the clock before it")
        #expect(clocks[3] > ahead)
    }

    @Test("Response tokens are unique across restarts of a node")
    func tokens() {
        var tokens = (1...3).map { ResponseTokens(bootEpoch: $0) }
        var seen: Set<UInt64> = []
        for index in tokens.indices {
            for _ in 0..<100 { #expect(seen.insert(tokens[index].take()).inserted) }
        }
    }
}

extension SchedulerFixture {
    /// A copy of the replica, for inspection.
    var replica: PartitionReplica? {
        var scheduler = scheduler
        return scheduler.with(Self.partition) { $0 }
    }

    /// Wins an election with two peers that accept every request.
    mutating func lead() throws {
        #expect(try campaign() == [])
        #expect(replica?.isReady == true)
    }

    /// Campaigns with two peers whose votes carry a clock floor. Returns the rejected clocks.
    mutating func campaign(floor: HybridTimestamp = .zero) throws -> [RefusedClock] {
        scheduler.campaign(Self.partition)
        var output = try run()
        var refused: [RefusedClock] = []
        for _ in 0..<20 where replica?.isReady != true {
            refused += output.refusedClocks
            var inputs: [SchedulerInput] = []
            for (partition, message) in output.messages {
                guard var response = Self.agreed(message) else { continue }
                if response.kind == .voteResponse { response.clock = floor }
                inputs.append(.message(partition, response))
            }
            if let last = unwritten.last {
                for batch in unwritten { try memory.log.write(batch.rows, sync: true) }
                unwritten = []
                inputs.append(.logSynced(batch: last.id))
            }
            output = try run(inputs)
        }
        return refused
    }

    private static func agreed(_ message: Message) -> Message? {
        let kind: MessageKind
        switch message.kind {
        case .preVote: kind = .preVoteResponse
        case .vote: kind = .voteResponse
        case .append: kind = .appendResponse
        default: return nil
        }
        var response = Message(kind, from: message.to, to: message.from, term: message.term)
        if message.kind == .append {
            response.index = message.entries.last?.index ?? message.index
            response.supportEpoch = 1
        }
        return response
    }
}
