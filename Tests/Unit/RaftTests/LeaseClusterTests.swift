import Primitives
import Raft
import Testing

/// A randomised simulation of three nodes with store liveness and lease reads. All clocks run at
/// the same rate.
///
/// It checks that no read misses an entry that was committed before the read was requested.
private struct LeaseCluster {
    static let supportTicks: UInt64 = 6
    private let ids = TestGroup.ids(3)
    private var random: SeededGenerator
    private var group: TestGroup
    private var isUp = [true, true, true]
    /// The links that are down, each as a bit mask with one bit for each end.
    private var cuts: Set<Int> = []
    /// Delayed messages, each with the tick at which it arrives.
    private var delayed: [(due: UInt64, message: Message)] = []
    private var now: UInt64 = 0
    /// `given[i][j]` is the end time and epoch of the support that node `i` granted to node `j`. It
    /// is durable.
    private var given = Array(
        repeating: Array(repeating: (end: UInt64(0), epoch: UInt64(1)), count: 3),
        count: 3
    )
    /// `received[i][j]` is the support from node `j` that node `i` knows about. A crash erases it.
    private var received = Array(
        repeating: Array(repeating: (end: UInt64(0), epoch: UInt64(1)), count: 3),
        count: 3
    )
    private var nextToken: UInt64 = 0
    private var known: [UInt64: LogIndex] = [:]
    private(set) var leaseReads = 0
    private(set) var elections: Set<Term> = []

    init(seed: UInt64) throws {
        random = SeededGenerator(seed: seed)
        group = try TestGroup(3) {
            $0.seed = seed &* 31 &+ $0.id.raw
            $0.preVote = true
            $0.checkQuorum = true
            $0.usesStoreLiveness = true
            $0.readMode = .lease
            $0.voteGraceTicks = Int(LeaseCluster.supportTicks) + 1
        }
    }

    private mutating func chance(_ percent: UInt64) -> Bool { random.next() % 100 < percent }

    private func areConnected(_ a: Int, _ b: Int) -> Bool {
        isUp[a] && isUp[b] && !cuts.contains(1 << a | 1 << b)
    }

    mutating func run(rounds: Int) throws {
        for _ in 0..<rounds {
            now += 1
            // Links fail individually, so one follower may reach the leader while the other does
            // not.
            for link in [0b011, 0b101, 0b110] where chance(4) {
                if cuts.remove(link) == nil { cuts.insert(link) }
            }
            for node in 0..<3 where chance(isUp[node] ? 2 : 60) { try crashOrStart(node) }
            exchangeSupport()
            for node in 0..<3 where isUp[node] {
                view(node)
                group[node + 1].tick()
                if chance(1) { group[node + 1].transferLeadership(to: ids[Int(random.next() % 3)]) }
                if group[node + 1].isLeader {
                    elections.insert(group[node + 1].term)
                    if chance(60) { _ = try? group[node + 1].propose([[1]]) }
                }
            }
            for _ in 0..<2 { try exchangeMessages() }
            for node in 0..<3 where isUp[node] { try read(node) }
        }
    }

    /// Requests and grants support in one step, because a network delay of half a tick is too short
    /// to matter.
    private mutating func exchangeSupport() {
        for requester in 0..<3 where isUp[requester] && now % 2 == 0 {
            for supporter in 0..<3
            where supporter != requester && areConnected(requester, supporter) && !chance(20) {
                // Support that has expired resumes in a new epoch.
                if given[supporter][requester].end < now { given[supporter][requester].epoch += 1 }
                given[supporter][requester].end = now + Self.supportTicks
                received[requester][supporter] = (
                    given[supporter][requester].end, given[supporter][requester].epoch
                )
            }
        }
    }

    private mutating func view(_ node: Int) {
        let others = (0..<3).filter { $0 != node }
        group[node + 1].support(
            SupportView(
                given: others.filter { given[node][$0].end >= now }.map {
                    .init(to: ids[$0], epoch: given[node][$0].epoch)
                },
                received: others.filter { received[node][$0].end > now }.map {
                    let (end, epoch) = received[node][$0]
                    return .init(by: ids[$0], epoch: epoch, remainingTicks: end - now)
                }
            )
        )
    }

    private mutating func exchangeMessages() throws {
        for node in 0..<3 where isUp[node] { group.work(node + 1) }
        for message in group.network {
            let from = Int(message.from.raw) - 1
            let to = Int(message.to.raw) - 1
            guard areConnected(from, to), !chance(5) else { continue }
            let isSlow = chance(message.kind == .timeoutNow ? 70 : 5)
            delayed.append((now + (isSlow ? random.next() % 25 : 0), message))
        }
        group.network = []
        let arriving = delayed.filter { $0.due <= now }
        delayed.removeAll { $0.due <= now }
        for (_, message) in arriving where isUp[Int(message.to.raw) - 1] { group.deliver(message) }
        for node in 0..<3 where isUp[node] { group.work(node + 1) }
    }

    private mutating func read(_ node: Int) throws {
        let committed = (0..<3).map { group[$0 + 1].commitIndex }.max()!
        nextToken += 1
        known[nextToken] = committed
        group[node + 1].readIndex(token: nextToken)
        let before = group.reads[node].count
        group.work(node + 1)
        // A read that completes without an exchange of messages was served by the lease.
        leaseReads += group.reads[node].count - before
        for readStates in group.reads {
            for readState in readStates {
                guard let known = known.removeValue(forKey: readState.token) else { continue }
                guard readState.index >= known else {
                    throw Violation(description: "read at \(readState.index), known \(known)")
                }
            }
        }
        for node in 0..<3 { group.reads[node] = [] }
    }

    private mutating func crashOrStart(_ node: Int) throws {
        isUp[node].toggle()
        guard isUp[node] else { return }
        received[node] = [(0, 1), (0, 1), (0, 1)]
        // A restart begins a new boot epoch, which ends the support granted to the previous one.
        // The node has also forgotten which leader it follows.
        for other in 0..<3 where other != node {
            given[other][node].epoch += 1
            given[node][other].epoch += 1
        }
        try group.restart(node + 1)
    }
}

private struct Violation: Error, CustomStringConvertible {
    var description: String
}

/// Tests that reads served from a leader lease are linearizable.
@Suite("Lease reads")
struct LeaseClusterTests {
    @Test("No lease read is stale despite link failures, crashes and leadership transfers")
    func linearizable() throws {
        var reads = 0
        var terms = 0
        for seed in 0..<60 as Range<UInt64> {
            var cluster = try LeaseCluster(seed: seed)
            do {
                try cluster.run(rounds: 1_500)
            } catch let violation as Violation {
                throw Violation(description: "seed \(seed): \(violation)")
            }
            reads += cluster.leaseReads
            terms += cluster.elections.count
        }
        // Check that the runs were meaningful: leases served reads, and leaders changed.
        #expect(reads > 60 * 300)
        #expect(terms > 60 * 5)
    }

    /// Node 3 supports the node of replica 1 but does not know that replica 1 leads. It could
    /// therefore vote for replica 2, so its support must not count towards a lease.
    @Test("Support from a node that does not know the leader does not count towards a lease")
    func supportWithoutKnownLeader() throws {
        var group = try TestGroup(3) {
            $0.checkQuorum = true
            $0.usesStoreLiveness = true
            $0.readMode = .lease
        }
        let ids = TestGroup.ids(3)
        for id in 1...3 {
            let others = ids.filter { $0 != ids[id - 1] }
            group[id].support(
                SupportView(
                    given: others.map { .init(to: $0, epoch: 1) },
                    received: others.map { .init(by: $0, epoch: 1, remainingTicks: 100) }
                )
            )
        }
        group.isolate(3)
        group.elect(1)
        #expect(group[1].isLeader)
        // The other follower is down, and its support has expired.
        group[1].support(
            SupportView(given: [], received: [.init(by: ids[2], epoch: 1, remainingTicks: 100)])
        )
        group[1].readIndex(token: 7)
        group.work(1)
        #expect(group.reads[0].isEmpty)
        group.heal()
        group.settle()
        #expect(group.reads[0].map(\.token) == [7], "it was asked")
        group[1].readIndex(token: 8)
        group.work(1)
        #expect(group.reads[0].map(\.token) == [7, 8], "now it knows whom it follows")
    }

    @Test(
        "Followers elect a new leader promptly when a leader on a live node resigns"
    )
    func resigned() throws {
        var group = try TestGroup(3) {
            $0.checkQuorum = true
            $0.usesStoreLiveness = true
        }
        let ids = TestGroup.ids(3)
        for id in 2...3 {
            let others = ids.filter { $0 != ids[id - 1] }
            group[id].support(
                SupportView(
                    given: others.map { .init(to: $0, epoch: 1) },
                    received: others.map { .init(by: $0, epoch: 1, remainingTicks: 100) }
                )
            )
        }
        group.elect(1)
        group.isolate(1)
        group.tick(2, 40)
        group.settle()
        #expect(group[2].role == .follower, "its node supports the leader's")
        for id in 2...3 { group[id].leaderResigned() }
        group.tick(2, group[2].settings.electionTicks)
        group.settle()
        #expect(group[2].isLeader)
    }
}
