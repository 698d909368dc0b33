import Foundation
import Homeserver
import Keyspace
import MatrixModel
import MessageLog
import Partitions
import Primitives
import Raft
import TestLiterals
import Testing

/// Work of partitions that lead on different nodes.
@Suite("Work between nodes")
struct PeerFlowTests {
    /// `WARBLER_FLOW_SEEDS=500` looks further.
    static let seeds = UInt64(ProcessInfo.processInfo.environment["WARBLER_FLOW_SEEDS"] ?? "") ?? 8
    private static let n1 = NodeID(1)
    private static let rough = TestCluster.Network(lost: 4, doubled: 10, late: 20)

    private func account(_ user: UserID, _ id: UInt64) -> Command {
        Command(
            id: CommandID(high: 3, low: id),
            answerLifetime: Command.mintedLifetime,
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

    @Test("A command takes one hop to its leader, and its answer one back")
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
        try cluster.run { $0.answers[token] != nil }
        guard case .answered(_, let index) = cluster.answers[token]?.first else {
            Issue.record("\(String(describing: cluster.answers[token]))")
            return
        }
        #expect(cluster.requests == before + 2)
        // What its client does next is recorded after what it has seen.
        let log = try MessageLog.recover(
            home,
            from: cluster.members[Int(leader.raw) - 1].disks.log,
            mark: nil
        ).log
        let clock = try log.record(at: index).header.clock
        #expect(cluster.members[Int(other.raw) - 1].seen >= clock)
    }

    @Test("Who types at one node is heard of at the others, and not again where it came from")
    func typing() throws {
        var cluster = try TestCluster(seed: 3)
        let room: RoomID = "!room:t.example"
        let typing = PeerTyping(roomID: room, userID: "@alice:t.example", milliseconds: 30_000)
        let home = cluster.map.partition(of: room)
        _ = cluster.put(at: Self.n1) { _, _ in .typing(home, typing) }
        try cluster.run { $0.heard.values.reduce(0) { $0 + $1.count } == 2 }
        #expect(cluster.heard[NodeID(2)] == [typing])
        #expect(cluster.heard[NodeID(3)] == [typing])
    }

    @Test("Without an answer a command is given up after two seconds, and asked again by its ID")
    func silence() throws {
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
        try cluster.run { $0.answers[token] != nil }
        #expect(cluster.answers[token] == [.outcomeUnknown])
        #expect(1_500...2_500 ~= cluster.members[0].milliseconds - begin)
        cluster.network.lost = 0
        let again = try cluster.perform(account(user, 1), in: home, at: [other])
        guard case .answered = again else {
            Issue.record("\(again)")
            return
        }
    }

    @Test("A read that finds no leader says so in time, and one whose question is lost asks again")
    func reads() throws {
        var cluster = try TestCluster(seed: 3)
        try cluster.run { try $0.isSettled() }
        let partitions = cluster.partitions
        let read = cluster.put(at: Self.n1) { .read(partitions, token: $1) }
        try cluster.run { $0.answers[read] != nil }
        #expect(cluster.answers[read] == [.answered(.done, .zero)])

        cluster.network.lost = 100
        let lost = cluster.put(at: Self.n1) { .read(partitions, token: $1) }
        for _ in 0..<20 { try cluster.round() }
        cluster.network.lost = 0
        try cluster.run { $0.answers[lost] != nil }
        #expect(cluster.answers[lost] == [.answered(.done, .zero)])

        cluster.network.lost = 100
        let alone = cluster.put(at: Self.n1) { .read(partitions, token: $1) }
        let begin = cluster.members[0].milliseconds
        try cluster.run { $0.answers[alone] != nil }
        #expect(cluster.answers[alone] == [.unavailable("nobody can say")])
        #expect(4_500...5_500 ~= cluster.members[0].milliseconds - begin)
    }

    @Test(
        "Every command is answered once, every message folded once and in order, causes come first",
        arguments: 1...seeds
    )
    func history(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var settings = HostSettings()
        settings.acknowledgedTogether = 2
        var cluster = try TestCluster(seed: seed, settings: settings)
        cluster.network = Self.rough
        var crowd = Crowd()
        var clients = Clients()
        for _ in 0..<120 {
            let node = NodeID(UInt32(random.next() % 3) + 1)
            if random.next() % 12 == 0 {
                let partition = cluster.partitions[Int(random.next() % 5)]
                cluster.moveLeader(of: partition, to: node)
            }
            if random.next() % 20 == 0 { try cluster.restart(node) }
            if let (command, partition) = try crowd.wish(&random, cluster.rows(of: node)) {
                clients.begin(command, in: partition, at: node, &cluster)
            }
            for _ in 0..<random.next() % 12 {
                try cluster.round()
                clients.goOn(&random, &cluster)
            }
        }
        cluster.network = TestCluster.Network()
        try cluster.run {
            clients.goOn(&random, &$0)
            return clients.areDone
        }
        try cluster.run { try $0.isSettled() }

        #expect(clients.flaws == [])
        #expect(clients.answered > 20, "\(clients.answered) did something")
        #expect(cluster.answers.values.allSatisfy { $0.count == 1 })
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

/// Clients that ask again under the same ID, at whatever node, until they are answered.
private struct Clients {
    private struct Wish {
        let command: Command
        let partition: PartitionID
        var token: UInt64
    }

    private var open: [Wish] = []
    private(set) var answered = 0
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
        open.append(Wish(command: command, partition: partition, token: token))
    }

    mutating func goOn(_ random: inout SeededGenerator, _ cluster: inout TestCluster) {
        var left: [Wish] = []
        for var wish in open {
            switch cluster.answers[wish.token]?.first {
            case .answered(let answer, _):
                answered += 1
                if case .event(let id) = answer, !events.insert(id).inserted {
                    flaws.append("\(id) answers two commands")
                }
                continue
            case .rejected: continue
            case .unavailable, .outcomeUnknown:
                let node = NodeID(UInt32(random.next() % 3) + 1)
                wish.token = cluster.submit(wish.command, to: wish.partition, at: node)
            case nil: break
            }
            left.append(wish)
        }
        open = left
    }
}

extension TestCluster {
    /// A command's outcome, asked for at one node after the other while there is none to be had.
    mutating func perform(
        _ command: Command,
        in partition: PartitionID,
        at nodes: [NodeID]
    ) throws -> CommandOutcome {
        for attempt in 0..<1_000 {
            let token = submit(command, to: partition, at: nodes[attempt % nodes.count])
            try run { $0.answers[token] != nil }
            switch answers[token]?.first {
            case .unavailable, .outcomeUnknown, nil: continue
            case let settled?: return settled
            }
        }
        throw TestHost.Stuck()
    }
}
