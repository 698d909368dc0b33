import Foundation
import Homeserver
import MatrixModel
import MessageLog
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// Tests of commands, reads and outbox messages between partitions whose leaders are on different
/// nodes.
@Suite("Commands and messages between nodes")
struct PeerFlowTests {
    /// The number of seeds to run. Set `WARBLER_FLOW_SEEDS=500` for a longer search.
    static let seeds = UInt64(ProcessInfo.processInfo.environment["WARBLER_FLOW_SEEDS"] ?? "") ?? 8
    private static let n1 = NodeID(1)
    private static let unreliable = TestCluster.Network(lost: 4, duplicated: 10, late: 20)

    private func account(_ user: UserID, _ id: UInt64) -> Command {
        Command(
            id: CommandID(high: 3, low: id),
            resultLifetime: Command.generatedIDLifetime,
            action: .createAccount(
                CreateAccount(
                    userID: user,
                    passwordHash: "$hash",
                    isAdministrator: false,
                    device: nil
                )
            )
        )
    }

    @Test("A forwarded command takes one hop to the leader and one hop back")
    func oneHop() throws {
        var cluster = try TestCluster(seed: 1)
        try cluster.run { try $0.isSettled() }
        let user: UserID = "@alice:t.example"
        let home = cluster.map.partition(of: user)
        let found = cluster.leader(of: home)
        let leader = try #require(found)
        let other = NodeID(leader.raw % 3 + 1)
        let before = cluster.requests
        let token = cluster.submit(account(user, 1), to: home, at: other)
        try cluster.run { $0.outcomes[token] != nil }
        guard case .completed(_, let index) = cluster.outcomes[token]?.first else {
            Issue.record("\(String(describing: cluster.outcomes[token]))")
            return
        }
        #expect(cluster.requests == before + 2)
        // The gateway's clock has advanced, so the client's next write is timestamped after this
        // one.
        let log = try MessageLog.recover(
            home,
            from: cluster.members[Int(leader.raw) - 1].disks.log,
            watermark: nil
        ).log
        let clock = try log.record(at: index).header.clock
        #expect(cluster.members[Int(other.raw) - 1].seen >= clock)
    }

    @Test("A typing notification reaches each other node once")
    func typing() throws {
        var cluster = try TestCluster(seed: 3)
        let room: RoomID = "!room:t.example"
        let typing = PeerTyping(roomID: room, userID: "@alice:t.example", milliseconds: 30_000)
        let home = cluster.map.partition(of: room)
        _ = cluster.put(at: Self.n1) { _, _ in .typing(home, typing) }
        try cluster.run { $0.receivedTyping.values.reduce(0) { $0 + $1.count } == 2 }
        #expect(cluster.receivedTyping[NodeID(2)] == [typing])
        #expect(cluster.receivedTyping[NodeID(3)] == [typing])
    }

    @Test("A forwarded command times out after two seconds and can be retried with the same ID")
    func timeout() throws {
        var cluster = try TestCluster(seed: 2)
        try cluster.run { try $0.isSettled() }
        let user: UserID = "@alice:t.example"
        let home = cluster.map.partition(of: user)
        let found = cluster.leader(of: home)
        let leader = try #require(found)
        let other = NodeID(leader.raw % 3 + 1)
        cluster.network.lost = 100
        let token = cluster.submit(account(user, 1), to: home, at: other)
        let begin = cluster.members[0].milliseconds
        try cluster.run { $0.outcomes[token] != nil }
        #expect(cluster.outcomes[token] == [.outcomeUnknown])
        #expect(1_500...2_500 ~= cluster.members[0].milliseconds - begin)
        cluster.network.lost = 0
        let again = try cluster.perform(account(user, 1), in: home, at: [other])
        guard case .completed = again else {
            Issue.record("\(again)")
            return
        }
    }

    @Test("A read is retried if its request is lost and times out if no leader is reachable")
    func reads() throws {
        var cluster = try TestCluster(seed: 3)
        try cluster.run { try $0.isSettled() }
        let partitions = cluster.partitions
        let read = cluster.put(at: Self.n1) { .read(partitions, token: $1) }
        try cluster.run { $0.outcomes[read] != nil }
        #expect(cluster.outcomes[read] == [.completed(.done, .zero)])

        cluster.network.lost = 100
        let lost = cluster.put(at: Self.n1) { .read(partitions, token: $1) }
        for _ in 0..<20 { try cluster.round() }
        cluster.network.lost = 0
        try cluster.run { $0.outcomes[lost] != nil }
        #expect(cluster.outcomes[lost] == [.completed(.done, .zero)])

        cluster.network.lost = 100
        let alone = cluster.put(at: Self.n1) { .read(partitions, token: $1) }
        let begin = cluster.members[0].milliseconds
        try cluster.run { $0.outcomes[alone] != nil }
        #expect(cluster.outcomes[alone] == [.unavailable("nobody can say")])
        #expect(4_500...5_500 ~= cluster.members[0].milliseconds - begin)
    }

    @Test(
        "Each command gets one response, and messages are applied once, in order and after their causes",
        arguments: 1...seeds
    )
    func history(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var settings = SchedulerSettings()
        settings.acknowledgementBatchSize = 2
        var cluster = try TestCluster(seed: seed, settings: settings)
        cluster.network = Self.unreliable
        var workload = RandomWorkload()
        var clients = Clients()
        for _ in 0..<120 {
            let node = NodeID(UInt32(random.next() % 3) + 1)
            if random.next() % 12 == 0 {
                let partition = cluster.partitions[Int(random.next() % 5)]
                cluster.moveLeader(of: partition, to: node)
            }
            if random.next() % 20 == 0 { try cluster.restart(node) }
            if let (command, partition) = try workload.nextCommand(&random, cluster.rows(of: node))
            {
                clients.begin(command, in: partition, at: node, &cluster)
            }
            for _ in 0..<random.next() % 12 {
                try cluster.round()
                clients.advance(&random, &cluster)
            }
        }
        cluster.network = TestCluster.Network()
        try cluster.run {
            clients.advance(&random, &$0)
            return clients.areDone
        }
        try cluster.run { try $0.isSettled() }

        #expect(clients.flaws == [])
        #expect(clients.succeeded > 20, "\(clients.succeeded) did something")
        #expect(cluster.outcomes.values.allSatisfy { $0.count == 1 })
        #expect(cluster.members.allSatisfy { $0.open.isEmpty })
        #expect(cluster.refusedClocks.isEmpty)
        let history = try History(cluster.partitions, on: cluster.members[0].disks)
        #expect(try history.flaws(cluster.map) == [])
        for log in history.logs.values {
            var last: [UInt16: UInt64] = [:]
            for fact in log.flatMap(\.facts) {
                guard case .outboxReceived(let taken) = fact else { continue }
                #expect(taken.sequence > last[taken.source] ?? 0)
                last[taken.source] = taken.sequence
            }
        }
    }
}

/// Simulated clients that retry with the same command ID on random nodes until they receive a
/// definite outcome.
private struct Clients {
    private struct PendingRequest {
        let command: Command
        let partition: PartitionID
        var token: UInt64
    }

    private var open: [PendingRequest] = []
    private(set) var succeeded = 0
    private(set) var flaws: [String] = []
    private var events: Set<EventID> = []

    var areDone: Bool { open.isEmpty }

    mutating func begin(
        _ command: Command,
        in partition: PartitionID,
        at node: NodeID,
        _ cluster: inout TestCluster
    ) {
        let token = cluster.submit(command, to: partition, at: node)
        open.append(PendingRequest(command: command, partition: partition, token: token))
    }

    mutating func advance(_ random: inout SeededGenerator, _ cluster: inout TestCluster) {
        var left: [PendingRequest] = []
        for var request in open {
            switch cluster.outcomes[request.token]?.first {
            case .completed(let result, _):
                succeeded += 1
                if case .event(let id) = result, !events.insert(id).inserted {
                    flaws.append("\(id) answers two commands")
                }
                continue
            case .rejected: continue
            case .unavailable, .outcomeUnknown:
                let node = NodeID(UInt32(random.next() % 3) + 1)
                request.token = cluster.submit(request.command, to: request.partition, at: node)
            case nil: break
            }
            left.append(request)
        }
        open = left
    }
}

extension TestCluster {
    /// Submits a command to each node in turn until one returns a definite outcome.
    mutating func perform(
        _ command: Command,
        in partition: PartitionID,
        at nodes: [NodeID]
    ) throws -> CommandOutcome {
        for attempt in 0..<1_000 {
            let token = submit(command, to: partition, at: nodes[attempt % nodes.count])
            try run { $0.outcomes[token] != nil }
            switch outcomes[token]?.first {
            case .unavailable, .outcomeUnknown, nil: continue
            case let settled?: return settled
            }
        }
        throw TestScheduler.Stuck()
    }
}
