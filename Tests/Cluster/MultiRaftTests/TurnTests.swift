import Encryption
import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// One host's turns over one partition, with the disk and the clock in the test's hand.
struct TurnWorld {
    typealias Keys = KeyDirectory<MemoryKeyValueStore>

    static let partition = PartitionID(1)
    let memory = MemoryNode()
    let maker: ReplicaMaker
    var turn = HostTurn()
    /// Handed to the disk and not written yet.
    var unwritten: [LogBatch] = []
    var wall: WallTime = 1_700_000_000_000

    init(
        voters: [UInt64] = [1],
        _ configure: (inout RaftSettings) -> Void = { _ in }
    ) throws {
        var log = try MessageLog.recover(Self.partition, from: memory.log, mark: nil).log
        var founding = Founding(
            ClusterID(high: 1, low: 2),
            clock: HybridTimestamp(wall)
        )
        try founding.begin(&log, voters: voters.map { ReplicaID($0) })
        try memory.log.write(founding.rows, sync: true)
        log.markDurable(log.tail)
        var maker = ReplicaMaker(
            map: PartitionMap(count: 1),
            rows: memory.state,
            keys: Keys(store: memory.state, ring: memory.ring),
            server: ServerName(trusted: "test.example")
        )
        configure(&maker.raft)
        self.maker = maker
        turn.add(try maker.replica(of: log, seed: [UInt8](repeating: 3, count: 32)))
        if voters == [1] {
            turn.campaign(Self.partition)
            try settle()
        }
    }

    /// One turn; its rows are written, its log batch waits for `sync`.
    mutating func run(_ inputs: [HostInput] = []) throws -> HostOutput {
        wall = wall.adding(milliseconds: 1)
        let output = try turn.run(inputs, now: wall)
        if let log = output.log { unwritten.append(log) }
        if !output.state.isEmpty { try memory.state.write(output.state, sync: false) }
        return output
    }

    /// The disk has what it was given: one turn hears of it.
    mutating func sync() throws -> HostOutput {
        guard let last = unwritten.last else { return try run() }
        for batch in unwritten { try memory.log.write(batch.rows, sync: true) }
        unwritten = []
        return try run([.logSynced(batch: last.id)])
    }

    /// A leader knows a later replica of this node, which takes the place of the one that is here.
    mutating func replace(with id: ReplicaID) throws {
        var message = Message(.heartbeat, to: id, term: Term(6))
        message.from = ReplicaID(2)
        _ = try run([.message(Self.partition, message)])
        var maker = maker
        maker.rows = MemoryNode().state
        var rows = WriteBatch()
        let log = MessageLog.begin(Self.partition, as: id, in: memory.log, into: &rows)
        turn.begin(try maker.replica(of: log, seed: [UInt8](repeating: 4, count: 32)), rows: rows)
    }

    /// Turns until the disk is owed nothing.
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
    ) -> HostInput {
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

extension HostOutput {
    /// Tokens of the commands that are answered as done.
    var answered: [UInt64] {
        answers.compactMap { answer in
            guard case .command(let token, .answered) = answer else { return nil }
            return token
        }
    }

    var unknown: [UInt64] {
        answers.compactMap { answer in
            guard case .command(let token, .outcomeUnknown) = answer else { return nil }
            return token
        }
    }
}

@Suite("A host's turns")
struct TurnTests {
    /// Found by the simulator: a disk hung for seconds, and a damaged replica was made anew meanwhile.
    @Test(
        "What a replica had on its way to the disk is promised by nobody once another is in its place",
        arguments: [false, true]
    )
    func latePromise(isReplaced: Bool) throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        _ = try world.run()
        var request = Message(.vote, to: ReplicaID(1), term: Term(5))
        request.from = ReplicaID(2)
        request.index = LogIndex(9)
        request.logTerm = Term(4)
        let output = try world.run([.message(TurnWorld.partition, request)])
        #expect(output.messages.isEmpty, "the disk does not have it")
        if isReplaced { try world.replace(with: ReplicaID(of: NodeID(1), life: 9)) }
        _ = try world.run()
        let votes = try world.sync().messages.filter { $0.1.kind == .voteResponse }
        #expect(votes.count == (isReplaced ? 0 : 1))
    }

    @Test(
        "A node speaks of a replica that is gone until another is in its place, and nobody counts by it"
    )
    func farewells() throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        func standings() throws -> [ReplicaPulse.Standing] {
            let ticks = Array(repeating: HostInput.tick, count: Int(HostSettings().pulseTicks))
            let output = try world.run(
                [.support(NodeSupport(), now: MonotonicTime(nanoseconds: 1))] + ticks
            )
            for case .pulse(let pulse) in output.peerMessages.lazy.map(\.message) {
                return pulse.replicas.map(\.standing)
            }
            return []
        }
        #expect(try standings() == [.follows(.none)])
        try world.replace(with: ReplicaID(of: NodeID(1), life: 9))
        #expect(try standings() == [.follows(.none)])

        var other = try TurnWorld(voters: [1, 2, 3])
        var lead = Message(.append, to: ReplicaID(1), term: Term(5))
        lead.from = ReplicaID(2)
        (lead.logTerm, lead.index, lead.commit) = (Term(1), LogIndex(1), LogIndex(1))
        _ = try other.run([.message(TurnWorld.partition, lead)])
        func pulse(_ standing: ReplicaPulse.Standing, _ commit: UInt64) -> ReplicaPulse {
            ReplicaPulse(
                partition: TurnWorld.partition,
                replica: ReplicaID(2),
                term: Term(1),
                standing: standing,
                commit: LogIndex(commit),
                closed: .none
            )
        }
        let said = Pulse(
            from: NodeID(2),
            number: 1,
            heard: 0,
            wallTime: other.wall,
            floor: .zero,
            replicas: [pulse(.gone, 0), pulse(.follows(.none), 1)]
        )
        _ = try other.run([.pulse(said)])
        let committed = other.turn.pictures().first?.committed
        #expect(committed == LogIndex(1))
        let seen = other.turn.clusterPicture()?.nodes.first { $0.id == NodeID(2) }
        #expect(seen?.behind == 0)
    }

    @Test("Receipts within the window make one record, and are answered after it is durable")
    func receipts() throws {
        var world = try TurnWorld()
        let before = try world.records
        // The first after a pause goes at once: nobody waits for company that may not come.
        #expect(try world.run([TurnWorld.receipt(0, token: 1)]).answered == [])
        #expect(world.unwritten.count == 1)
        #expect(try world.sync().answered == [1])
        #expect(try world.records == before + 1)

        for user in 1...100 {
            let output = try world.run([TurnWorld.receipt(user, token: UInt64(user) + 1)])
            #expect(output.answered.isEmpty && output.log == nil)
        }
        #expect(try world.run([.tick]).log == nil)
        #expect(try world.run([.tick]).log?.entries == 1, "the window is over")
        #expect(try world.run().answered.isEmpty, "not before the disk has it")
        #expect(Set(try world.sync().answered) == Set(2...101))
        #expect(try world.records == before + 2)
    }

    @Test("Of receipts that wait together the furthest counts, whichever came last")
    func slowerDevice() throws {
        var world = try TurnWorld()
        let inputs = [TurnWorld.receipt(1, token: 9), TurnWorld.receipt(1, token: 3)]
        #expect(try world.run(inputs).log?.entries == 1)
        #expect(Set(try world.sync().answered) == [3, 9])
        let log = try MessageLog.recover(TurnWorld.partition, from: world.memory.log, mark: nil).log
        let record = try log.record(at: log.lastIndex)
        let facts = try EntryBody.decode(record.entry.body[...])
        guard case .receiptsSet(let set) = try #require(facts.first) else {
            Issue.record("no receipts")
            return
        }
        #expect(set.receipts.map(\.position) == [9])
    }

    @Test("A burst of receipts in one turn is one record; the last of each user counts")
    func burst() throws {
        var world = try TurnWorld()
        let room: RoomID = "!other:test.example"
        let inputs =
            (1...50).map { TurnWorld.receipt($0, token: UInt64($0)) }
            + (1...50).map { TurnWorld.receipt($0, token: UInt64($0) + 50) }
            + [TurnWorld.receipt(1, room: room, token: 101)]
        #expect(try world.run(inputs).log?.entries == 1)
        #expect(try world.sync().answered.count == 101)
        let log = try MessageLog.recover(TurnWorld.partition, from: world.memory.log, mark: nil).log
        let record = try log.record(at: log.lastIndex)
        #expect(record.header.retention == .passing)
        let facts = try EntryBody.decode(record.entry.body[...])
        let sets = facts.compactMap { fact -> ReceiptsSet? in
            guard case .receiptsSet(let set) = fact else { return nil }
            return set
        }
        #expect(sets.map(\.receipts.count) == [50, 1] && facts.count == 2)
        #expect(sets[0].receipts.map(\.position) == Array(51...100))
        #expect(sets[1].roomID == room)
    }

    @Test("Receipts that wait are not lost quietly when the lead is")
    func receiptsOfAFormerLeader() throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        try world.lead()
        _ = try world.run([TurnWorld.receipt(1, token: 1)])
        _ = try world.run([TurnWorld.receipt(2, token: 2)])
        let term = try #require(world.replica?.raft.term)
        var heartbeat = Message(
            .heartbeat,
            from: ReplicaID(2),
            to: ReplicaID(1),
            term: Term(term.raw + 1)
        )
        heartbeat.commit = .zero
        let output = try world.run([.message(TurnWorld.partition, heartbeat)])
        #expect(output.unknown == [1], "its entry may or may not be committed")
        let refused = output.answers.contains { answer in
            guard case .command(2, .unavailable) = answer else { return false }
            return true
        }
        #expect(refused, "nothing happened to the other")
    }

    @Test("A commit index alone costs the disk nothing")
    func commitAlone() throws {
        var world = try TurnWorld()
        let submitted = try world.run([TurnWorld.receipt(1, token: 1)])
        #expect(submitted.log?.marks.count == 1)
        let committed = try world.sync()
        #expect(committed.answered == [1])
        #expect(committed.log == nil, "no row, no sync, no mark")
    }

    @Test("An acknowledgement that needs no row waits for the batch that it rests on")
    func repeatedAppend() throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: Term(1))
        (append.logTerm, append.index) = (Term(1), LogIndex(1))
        append.entries = [Entry(term: Term(1), index: LogIndex(2))]
        func acknowledged(_ output: HostOutput) -> Int {
            output.messages.count { $0.1.kind == .appendResponse }
        }
        let first = try world.run([.message(TurnWorld.partition, append)])
        #expect(first.log?.entries == 1 && acknowledged(first) == 0)
        let again = try world.run([.message(TurnWorld.partition, append)])
        #expect(again.log == nil && acknowledged(again) == 0)
        #expect(acknowledged(try world.sync()) == 2)
        // Nothing is under way any more: the next one need not wait.
        #expect(acknowledged(try world.run([.message(TurnWorld.partition, append)])) == 1)
    }

    @Test("After a stall a lease that ran out serves no read that waited")
    func stall() throws {
        var world = try TurnWorld(voters: [1, 2, 3]) {
            $0.readMode = .lease
            $0.usesStoreLiveness = true
        }
        try world.lead()
        let received = [2, 3].map {
            SupportView.Received(by: ReplicaID($0), epoch: 1, remainingTicks: 20)
        }
        world.turn.with(TurnWorld.partition) {
            $0.raft.support(SupportView(given: [], received: received))
        }
        let read = HostInput.read([TurnWorld.partition], token: 7)
        func isServed(_ output: HostOutput) -> Bool {
            output.answers.contains { answer in
                guard case .read(7, .some) = answer else { return false }
                return true
            }
        }
        #expect(isServed(try world.run([read])), "the lease holds")
        var pace = TickPace(startingAt: .zero)
        let missed = pace.ticks(until: MonotonicTime(nanoseconds: 5_000_000_000))
        #expect(missed == 50)
        let ticks = [HostInput](repeating: .tick, count: missed)
        #expect(!isServed(try world.run(ticks + [read])), "it ran out while nobody looked")
    }

    @Test("Every tick that was missed is told, but not those of a night")
    func ticks() {
        var pace = TickPace(startingAt: MonotonicTime(nanoseconds: 1_000))
        func ticks(until nanoseconds: UInt64) -> Int {
            pace.ticks(until: MonotonicTime(nanoseconds: nanoseconds))
        }
        #expect(ticks(until: 100_000_999) == 0)
        #expect(ticks(until: 100_001_000) == 1)
        #expect(ticks(until: 350_000_000) == 2)
        #expect(
            pace.next.nanoseconds == 400_001_000,
            "being late once does not make all that follow late"
        )
        #expect(ticks(until: 8 * 3_600 * 1_000_000_000) == Int(TickPace.ticksMax))
        #expect(ticks(until: 8 * 3_600 * 1_000_000_000 + 1) == 0)
    }

    @Test("A vote leaves only once the disk has it")
    func voteAfterSync() throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        var ask = Message(.vote, from: ReplicaID(2), to: ReplicaID(1), term: Term(5))
        (ask.logTerm, ask.index) = (Term(1), LogIndex(1))
        let asked = try world.run([.message(TurnWorld.partition, ask)])
        #expect(asked.log?.mustSync == true)
        #expect(!asked.messages.contains { $0.1.kind == .voteResponse })
        let synced = try world.sync()
        let votes = synced.messages.filter { $0.1.kind == .voteResponse }
        #expect(votes.count == 1)
        #expect(votes.first?.1.to == ReplicaID(2) && votes.first?.1.rejects == false)
    }

    @Test("Losing the lead and winning it again is seen, however fast it goes")
    func leaderAgain() throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        try world.lead()
        let replica = try #require(world.replica)
        #expect(replica.isReady)
        _ = try world.run([TurnWorld.receipt(1, token: 1)])
        let term = replica.raft.term.raw
        var inputs: [HostInput] = []
        func step(_ message: Message) { inputs.append(.message(TurnWorld.partition, message)) }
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
        // In the same turn: it must not be decided on what the old term left.
        inputs.append(TurnWorld.receipt(2, token: 2))
        let output = try world.run(inputs)
        #expect(output.unknown == [1], "what was under way in the old term is unknown")
        let refused = output.answers.contains { answer in
            guard case .command(2, .unavailable) = answer else { return false }
            return true
        }
        #expect(refused)
        #expect(world.replica?.raft.isLeader == false, "its own vote is not on disk")
        _ = try world.sync()
        let after = try #require(world.replica)
        #expect(after.raft.isLeader && after.raft.term == Term(term + 2), "the scene is set")
        #expect(!after.isReady, "the new term's first entry is not applied")
    }

    @Test("A change of members that this release cannot read stops it: it would count wrongly")
    func unreadableChange() throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: Term(2))
        (append.logTerm, append.index) = (Term(1), LogIndex(1))
        append.entries = [
            Entry(term: Term(2), index: LogIndex(2), kind: .changeV2, payload: [0xFF])
        ]
        append.commit = LogIndex(2)
        _ = try world.run([.message(TurnWorld.partition, append)])
        let fault = try #require(try world.sync().faults.first)
        #expect((fault.cause as? UnreadableChange)?.index == LogIndex(2))
        #expect(world.replica == nil, "the partition is out of service")
    }

    @Test("A new leader stamps above every record it has, committed or not")
    func stampsAbove() throws {
        var world = try TurnWorld(voters: [1, 2, 3])
        // As far ahead as is taken from anybody.
        let ahead = HybridTimestamp(world.wall.adding(milliseconds: 400))
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: Term(2))
        (append.logTerm, append.index) = (Term(1), LogIndex(1))
        let payload = EntryEnvelope.encode(
            retention: .passing,
            clock: ahead,
            body: EntryBody.encode([])
        )
        append.entries = [Entry(term: Term(2), index: LogIndex(2), payload: payload)]
        _ = try world.run([.message(TurnWorld.partition, append)])
        _ = try world.sync()
        try world.lead()
        _ = try world.run([TurnWorld.receipt(1, token: 1)])
        _ = try world.sync()
        let log = try MessageLog.recover(TurnWorld.partition, from: world.memory.log, mark: nil).log
        try #require(log.lastIndex == LogIndex(4))
        let clocks = try (1...log.lastIndex.raw).map {
            try log.record(at: LogIndex($0)).header.clock
        }
        #expect(clocks == clocks.sorted())
        #expect(clocks[2] == ahead, "the first record of a term takes the clock before it")
        #expect(clocks[3] > ahead)
    }

    @Test("No two starts of a node give out the same token")
    func tokens() {
        var tokens = (1...3).map { AnswerTokens(incarnation: $0) }
        var seen: Set<UInt64> = []
        for place in tokens.indices {
            for _ in 0..<100 { #expect(seen.insert(tokens[place].take()).inserted) }
        }
    }
}

extension TurnWorld {
    /// A copy, to look at.
    var replica: PartitionReplica? {
        var turn = turn
        return turn.with(Self.partition) { $0 }
    }

    /// Wins an election against two peers that agree to everything.
    mutating func lead() throws {
        #expect(try campaign() == [])
        #expect(replica?.isReady == true)
    }

    /// Campaigns against two peers whose votes carry a clock floor. Returns what was refused.
    mutating func campaign(floor: HybridTimestamp = .zero) throws -> [RefusedClock] {
        turn.campaign(Self.partition)
        var output = try run()
        var refused: [RefusedClock] = []
        for _ in 0..<20 where replica?.isReady != true {
            refused += output.refusedClocks
            var inputs: [HostInput] = []
            for (partition, message) in output.messages {
                guard var answer = Self.agreed(message) else { continue }
                if answer.kind == .voteResponse { answer.clock = floor }
                inputs.append(.message(partition, answer))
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
        var answer = Message(kind, from: message.to, to: message.from, term: message.term)
        if message.kind == .append {
            answer.index = message.entries.last?.index ?? message.index
            answer.supportEpoch = 1
        }
        return answer
    }
}
