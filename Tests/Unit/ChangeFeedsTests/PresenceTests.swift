import ChangeFeeds
import MatrixModel
import Partitions
import Primitives
import Synchronization
import TestLiterals
import Testing

/// A simulated cluster of presence trackers. Each iteration advances the clock by one second and
/// then delivers the messages that are not dropped.
private final class PresenceCluster: Sendable {
    private let clock = Mutex<WallTime>(1_700_000_000_000)
    private let inFlight = Mutex<[(to: NodeID, letter: PeerPresence)]>([])
    private let trackers = Mutex<[NodeID: PresenceTracker]>([:])
    private let bootCount = Mutex<UInt32>(0)
    private let roomsByUser = Mutex<[UserID: [RoomID]]>([:])
    /// The nodes whose outgoing messages are dropped.
    let mute = Mutex<Set<NodeID>>([])
    let usersSent = Mutex<Int>(0)
    let wokenUsers = Mutex<[UserID]>([])

    init(nodes: UInt32, rooms: [UserID: [RoomID]]) {
        roomsByUser.withLock { $0 = rooms }
        for node in 1...nodes { start(NodeID(node)) }
        pass(seconds: 3)
    }

    subscript(_ node: UInt32) -> PresenceTracker { trackers.withLock { $0[NodeID(node)]! } }

    /// Starts or restarts a node with empty presence state.
    func start(_ node: NodeID) {
        let life = bootCount.withLock { bootCount -> UInt32 in
            bootCount += 1
            return bootCount
        }
        let tracker = PresenceTracker(
            of: node,
            instanceID: life,
            now: { [unowned self] in clock.withLock { $0 } },
            others: { [unowned self] in
                trackers.withLock { $0.keys.filter { $0 != node }.sorted() }
            },
            send: { [unowned self] messages in
                for case (let to, .presence(let message)) in messages {
                    inFlight.withLock { $0.append((to, message)) }
                }
            }
        )
        trackers.withLock { $0[node] = tracker }
    }

    func end(_ node: NodeID) { _ = trackers.withLock { $0.removeValue(forKey: node) } }

    func enter(_ user: UserID, _ room: RoomID) {
        roomsByUser.withLock { $0[user, default: []].append(room) }
        for tracker in trackers.withLock({ Array($0.values) }) { tracker.invalidateRooms(of: user) }
    }

    func rooms(of user: UserID) -> [RoomID] { roomsByUser.withLock { $0[user] ?? [] } }

    private func roomPeers(of user: UserID) -> [UserID] {
        let mine = Set(rooms(of: user))
        return roomsByUser.withLock { $0.filter { !mine.isDisjoint(with: $0.value) }.map(\.key) }
    }

    /// Advances the simulation.
    ///
    /// - Parameter eachSecond: Runs every second before the trackers do, to simulate clients that
    ///   poll.
    func pass(seconds: Int, _ eachSecond: () -> Void = {}) {
        for _ in 0..<seconds {
            clock.withLock { $0 = $0.adding(milliseconds: 1_000) }
            eachSecond()
            for (_, tracker) in trackers.withLock({ $0.sorted { $0.key < $1.key } }) {
                let woken = tracker.tick(rooms: rooms, usersSharingRooms: roomPeers)
                wokenUsers.withLock { $0 += woken }
            }
            deliver()
        }
    }

    /// Delivers the messages in flight without advancing the clock.
    func deliver() {
        let messages = inFlight.withLock { inFlight in
            defer { inFlight = [] }
            return inFlight
        }
        for (to, message) in messages where !mute.withLock({ $0.contains(message.from) }) {
            usersSent.withLock { $0 += message.users.count }
            trackers.withLock { $0[to] }?.receive(message)
        }
    }
}

/// A client that stores its cursor and the presence that it has received.
private struct SyncClient {
    let name: UserID
    var cursor: PresenceCursor?
    var received: [UserID: Presence] = [:]
    var status: [UserID: String] = [:]
    var updateCount = 0
    var response = PresenceUpdates.Response.immediate
    var last: PresenceUpdates?

    init(_ name: UserID) { self.name = name }

    /// Fetches presence updates from a node.
    ///
    /// - Returns: Whether there were updates that would end a long poll.
    @discardableResult
    mutating func poll(_ cluster: PresenceCluster, at node: UInt32, newRooms: [RoomID] = []) -> Bool
    {
        let updates = cluster[node].updates(
            for: name,
            since: cursor,
            newRooms: newRooms,
            in: response
        ) {
            cluster.rooms(of: name)
        }
        cursor = updates.cursor
        last = updates
        for entry in updates.events.map(\.published.event) {
            received[entry.userID] = entry.presence
            status[entry.userID] = entry.status
        }
        updateCount += updates.endsLongPoll ? 1 : 0
        return updates.endsLongPoll
    }
}

/// Tests of presence tracking and its propagation between nodes.
@Suite("Presence")
struct PresenceTests {
    private static let rooms: [UserID: [RoomID]] = [
        "anna": ["hall"], "bert": ["hall", "attic"], "carl": ["shed"],
    ]

    private func cluster(nodes: UInt32 = 3) -> PresenceCluster {
        PresenceCluster(nodes: nodes, rooms: Self.rooms)
    }

    @Test("Presence is sent only to users who share a room, including users on other nodes")
    func received() {
        let cluster = cluster()
        var (bert, carl) = (SyncClient("bert"), SyncClient("carl"))
        bert.poll(cluster, at: 2)
        carl.poll(cluster, at: 2)
        cluster[1].sync("anna", "A", presence: nil, waiting: 30_000)
        cluster.pass(seconds: 3)
        #expect(cluster.wokenUsers.withLock { $0 } == ["bert"])
        bert.poll(cluster, at: 2)
        carl.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .online] && carl.received.isEmpty)

        cluster[1].set(.unavailable, status: "at lunch", of: "anna", "A")
        cluster.pass(seconds: 10)
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .unavailable] && bert.status == ["anna": "at lunch"])
        let hasUpdates = bert.poll(cluster, at: 2)
        #expect(!hasUpdates, "nothing comes twice")
        var late = SyncClient("bert")
        late.poll(cluster, at: 3)
        #expect(late.received == ["anna": .unavailable] && late.status == ["anna": "at lunch"])
    }

    @Test("A node that has just started wakes its syncs when it can return presence")
    func wakeAfterStart() {
        let cluster = cluster()
        cluster[1].set(.online, status: "at lunch", of: "carl", "C")
        cluster[1].set(.online, status: "", of: "anna", "A")
        cluster.pass(seconds: 3)
        cluster.mute.withLock { $0 = [NodeID(3)] }
        cluster.start(NodeID(2))
        var (bert, carl) = (SyncClient("bert"), SyncClient("carl"))
        bert.poll(cluster, at: 2)
        carl.poll(cluster, at: 2)
        cluster.pass(seconds: 9)
        #expect(cluster.wokenUsers.withLock { $0 }.isEmpty)
        cluster.pass(seconds: 1)
        #expect(cluster.wokenUsers.withLock { $0.sorted() } == ["bert", "carl"])
        let endsPoll = carl.poll(cluster, at: 2)
        #expect(endsPoll && carl.status == ["carl": "at lunch"])
    }

    @Test(
        "The most active device on any node determines presence, and a user who stops syncing goes offline"
    )
    func devices() {
        let cluster = cluster()
        var bert = SyncClient("bert")
        cluster[1].sync("anna", "phone", presence: .unavailable, waiting: 30_000)
        cluster[3].sync("anna", "desk", presence: .online, waiting: 0)
        cluster.pass(seconds: 3)
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .online])
        cluster.pass(seconds: 35)
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .unavailable], "the second device did not sync for 30 s")
        cluster.pass(seconds: 35)
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .offline])
        #expect(cluster[2].currentPresence("anna").presence == .offline)
    }

    @Test(
        "A user who only syncs becomes unavailable after five minutes and online on the next action"
    )
    func idle() {
        let cluster = cluster(nodes: 2)
        var bert = SyncClient("bert")
        let polls = { cluster[1].sync("anna", "A", presence: nil, waiting: 30_000) }
        cluster.pass(seconds: 290, polls)
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .online])
        cluster.pass(seconds: 20, polls)
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .unavailable])
        // The action arrives at a different node from the one on which the user syncs.
        cluster[2].recordActivity("anna")
        cluster.pass(seconds: 10, polls)
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .online])
        cluster.pass(seconds: 600) {
            cluster[1].sync("anna", "A", presence: .online, waiting: 30_000)
        }
        #expect(
            cluster[2].currentPresence("anna").presence == .online,
            "her client says that she is there"
        )
    }

    @Test("A user without rooms receives their own presence, and coming online ends no long poll")
    func own() {
        let cluster = cluster()
        var emil = SyncClient("emil")
        emil.poll(cluster, at: 2)
        cluster[1].sync("emil", "E", presence: nil, waiting: 600_000)
        cluster.pass(seconds: 6)
        emil.poll(cluster, at: 2)
        #expect(emil.received == ["emil": .online] && emil.updateCount == 0)
        cluster[1].set(.online, status: "at lunch", of: "emil", "E")
        cluster.pass(seconds: 6)
        #expect(cluster.wokenUsers.withLock { $0 } == ["emil"])
        emil.poll(cluster, at: 2)
        #expect(emil.status == ["emil": "at lunch"] && emil.updateCount == 1)
    }

    @Test("A broadcast presence replaces the device's earlier presence on all nodes without a tick")
    func broadcast() {
        let cluster = cluster()
        for (node, presence) in [(1, .online), (2, .unavailable), (3, .offline)]
            as [(UInt32, Presence)]
        {
            cluster[node].set(presence, status: "\(node)", of: "anna", "A")
            cluster[node].broadcast("anna")
            cluster.deliver()
            cluster.deliver()
            for reader in [1, 2, 3] as [UInt32] {
                let seen = cluster[reader].currentPresence("anna")
                #expect(seen.presence == presence && seen.status == "\(node)")
            }
            cluster.pass(seconds: 1)
        }
    }

    @Test("Rapid presence changes are rate-limited towards clients and other nodes")
    func flipping() {
        let cluster = cluster()
        var bert = SyncClient("bert")
        bert.poll(cluster, at: 2)
        var count = 0
        cluster.pass(seconds: 300) {
            for _ in 0..<100 {
                count += 1
                cluster[1].set(
                    count % 2 == 0 ? .online : .offline,
                    status: "\(count)",
                    of: "anna",
                    "A"
                )
            }
            bert.poll(cluster, at: 2)
        }
        #expect((30...61).contains(bert.updateCount))
        #expect(cluster.usersSent.withLock { $0 } <= 2 * 62, "to each of two nodes")
        #expect(
            cluster.wokenUsers.withLock { $0.count } <= 31,
            "her own clients and his: one turn in 10 s"
        )
        cluster.pass(seconds: 10)
        bert.poll(cluster, at: 2)
        #expect(bert.status == ["anna": "\(count)"], "the latest status is delivered")
    }

    @Test("The users of a failed node go offline unless they sync on another node")
    func deadNode() {
        let cluster = cluster()
        var bert = SyncClient("bert")
        cluster.enter("dora", "hall")
        cluster[1].sync("anna", "A", presence: nil, waiting: 3_600_000)
        cluster[1].sync("dora", "D", presence: nil, waiting: 3_600_000)
        cluster.pass(seconds: 5)
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .online, "dora": .online])
        cluster.end(NodeID(1))
        cluster.pass(seconds: 5)
        cluster[3].sync("dora", "D", presence: nil, waiting: 60_000)
        cluster.pass(seconds: 30)
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .offline, "dora": .online])
    }

    @Test(
        "A restarted node learns the changes that it missed, and its users stay online"
    )
    func restartedNode() {
        let cluster = cluster()
        var (bert, dora) = (SyncClient("bert"), SyncClient("dora"))
        cluster.enter("dora", "hall")
        cluster.enter("emil", "hall")
        for user in ["anna", "dora"] as [UserID] {
            cluster[1].sync(user, "1", presence: .online, waiting: 3_600_000)
        }
        cluster[2].sync("emil", "E", presence: .online, waiting: 0)
        cluster.pass(seconds: 5)
        bert.poll(cluster, at: 2)
        dora.poll(cluster, at: 1)
        #expect(dora.received == ["anna": .online, "dora": .online, "emil": .online])
        cluster.end(NodeID(1))
        // Emil goes offline while node 1 is down.
        cluster[2].set(.offline, status: "", of: "emil", "E")
        cluster.pass(seconds: 15)
        cluster.start(NodeID(1))
        dora.poll(cluster, at: 1)
        #expect(dora.received["emil"] == .online, "nothing is known yet, and nothing passed over")
        cluster.pass(seconds: 4) { bert.poll(cluster, at: 2) }
        dora.poll(cluster, at: 1)
        #expect(dora.received == ["anna": .online, "dora": .online, "emil": .offline])
        #expect(bert.received == ["anna": .online, "dora": .online, "emil": .offline])
        // A user who does not sync again after the restart goes offline.
        cluster.pass(seconds: 70) {
            cluster[1].sync("dora", "1", presence: .online, waiting: 30_000)
        }
        bert.poll(cluster, at: 2)
        #expect(bert.received == ["anna": .offline, "dora": .online, "emil": .offline])
    }

    @Test("After all presence state is lost, users who do not sync again are reported offline")
    func forgottenTime() {
        let cluster = cluster(nodes: 1)
        var bert = SyncClient("bert")
        cluster.enter("dora", "hall")
        for user in ["anna", "dora"] as [UserID] {
            cluster[1].sync(user, "1", presence: nil, waiting: 30_000)
        }
        cluster.pass(seconds: 2)
        bert.poll(cluster, at: 1)
        #expect(bert.received == ["anna": .online, "dora": .online])
        cluster.start(NodeID(1))
        cluster.pass(seconds: 2)
        var fresh = SyncClient("bert")
        cluster.pass(seconds: 70) {
            cluster[1].sync("dora", "1", presence: nil, waiting: 30_000)
            bert.poll(cluster, at: 1)
        }
        #expect(bert.received == ["anna": .offline, "dora": .online])
        fresh.poll(cluster, at: 1)
        #expect(fresh.received == ["dora": .online])
    }

    @Test("A node detects a lost presence message and requests the state again")
    func lostMessages() {
        let cluster = cluster()
        cluster.mute.withLock { $0 = [NodeID(1)] }
        cluster[1].sync("anna", "A", presence: .online, waiting: 3_600_000)
        cluster.pass(seconds: 2)
        cluster.mute.withLock { $0 = [] }
        #expect(cluster[2].currentPresence("anna").presence == .offline)
        cluster.pass(seconds: 15)
        #expect(cluster[2].currentPresence("anna").presence == .online)
    }

    @Test("A client that alternates between nodes receives each presence update once")
    func changingNodes() {
        let cluster = cluster()
        var bert = SyncClient("bert")
        bert.poll(cluster, at: 2)
        bert.poll(cluster, at: 3)
        #expect(bert.updateCount == 0)
        cluster[1].sync("anna", "A", presence: nil, waiting: 600_000)
        cluster.pass(seconds: 3)
        for turn in 0..<20 {
            bert.poll(cluster, at: turn % 2 == 0 ? 2 : 3)
            cluster.pass(seconds: 1)
        }
        #expect(bert.received == ["anna": .online] && bert.updateCount == 1)
    }

    @Test("A user who joins a room exchanges presence with its members")
    func newRoom() {
        let cluster = cluster()
        var (anna, carl) = (SyncClient("anna"), SyncClient("carl"))
        for user in ["anna", "carl"] as [UserID] {
            cluster[1].sync(user, "1", presence: nil, waiting: 600_000)
        }
        cluster.pass(seconds: 5)
        anna.poll(cluster, at: 1)
        carl.poll(cluster, at: 1)
        #expect(carl.received == ["carl": .online] && anna.received == ["anna": .online])
        cluster.enter("carl", "hall")
        let hasUpdates = carl.poll(cluster, at: 1, newRooms: ["hall"])
        #expect(hasUpdates)
        #expect(carl.received == ["anna": .online, "carl": .online])
        cluster.pass(seconds: 10)
        anna.poll(cluster, at: 1)
        #expect(anna.received == ["anna": .online, "carl": .online])
    }

    @Test("In a large room, presence updates are paginated and wake-ups are rate-limited")
    func crowd() {
        let crowd: [UserID] = (0..<1_200).map { "p\($0)" }
        let cluster = PresenceCluster(
            nodes: 1,
            rooms: Dictionary(uniqueKeysWithValues: crowd.map { ($0, ["hall"]) })
        )
        for user in crowd {
            cluster[1].sync(user, "1", presence: nil, waiting: 600_000)
            var reader = SyncClient(user)
            reader.poll(cluster, at: 1)
        }
        var reader = SyncClient("p0")
        var woken = 0
        for _ in 0..<8 {
            cluster.pass(seconds: 1)
            let wokenUsers = cluster.wokenUsers.withLock { $0.count }
            #expect(wokenUsers - woken <= 200)
            woken = wokenUsers
        }
        #expect(woken > 1_000)
        var polls = 0
        while reader.poll(cluster, at: 1) { polls += 1 }
        #expect(reader.received.count == 1_200 && polls == 3)
    }

    /// Returns a node on which `count` users came online in Bert's two rooms after his last sync.
    private func morning(count: Int) -> (PresenceCluster, bert: SyncClient) {
        let crowd: [UserID] = (0..<count).map { "p\($0)" }
        var rooms: [UserID: [RoomID]] = ["bert": ["hall", "attic"]]
        for (number, user) in crowd.enumerated() {
            rooms[user] = [["hall"], ["attic"], ["attic", "hall"]][number % 3]
        }
        let cluster = PresenceCluster(nodes: 1, rooms: rooms)
        var bert = SyncClient("bert")
        bert.poll(cluster, at: 1)
        for user in crowd { cluster[1].sync(user, "1", presence: nil, waiting: 600_000) }
        cluster.pass(seconds: 5)
        return (cluster, bert)
    }

    @Test(
        "The work for a response does not depend on the number of users",
        arguments: [100, 1_500]
    )
    func boundedWork(count: Int) {
        var (cluster, bert) = morning(count: count)
        bert.response = .withOtherUpdates
        for _ in 0..<count / 20 {
            bert.poll(cluster, at: 1)
            #expect(bert.last?.events.count == 20 && bert.last!.examinedCount <= 2 * 21)
        }
        #expect(bert.received.count == count)
        cluster[1].set(.unavailable, status: "", of: "p30", "1")
        cluster.pass(seconds: 6)
        var otherDevice = bert
        bert.poll(cluster, at: 1)
        otherDevice.poll(cluster, at: 1)
        #expect(bert.received["p30"] == .unavailable && bert.last?.examinedCount == 1)
        #expect(bert.last!.events[0].published === otherDevice.last!.events[0].published)
    }

    @Test("Changes that did not fit into a response end a long poll only after the next wake-up")
    func backlog() {
        var (cluster, bert) = morning(count: 100)
        cluster.wokenUsers.withLock { $0 = [] }
        bert.response = .withOtherUpdates
        bert.poll(cluster, at: 1)
        bert.response = .longPoll
        bert.poll(cluster, at: 1)
        #expect(bert.updateCount == 0)
        cluster.pass(seconds: 10)
        #expect(cluster.wokenUsers.withLock { $0 } == ["bert"])
        for var device in [bert, bert] {
            device.poll(cluster, at: 1)
            #expect(device.updateCount == 1 && device.received.count == 100)
        }
    }

    @Test("A large backlog pauses between wake-ups, and reaches devices that always have messages")
    func largeBacklog() {
        var (cluster, bert) = morning(count: 600)
        bert.response = .withOtherUpdates
        var otherDevice = bert
        bert.poll(cluster, at: 1)
        cluster.pass(seconds: 5)
        bert.poll(cluster, at: 1)
        #expect(bert.received.count == 20 && bert.last?.examinedCount == 0)
        cluster.pass(seconds: 100) {
            bert.poll(cluster, at: 1)
            otherDevice.poll(cluster, at: 1)
        }
        #expect(bert.received.count == 600 && otherDevice.received.count == 600)
    }

    @Test("The activity of a user who appears offline is not disclosed")
    func hidden() {
        let cluster = cluster(nodes: 1)
        cluster[1].sync("anna", "A", presence: .online, waiting: 0)
        cluster[1].set(.offline, status: "", of: "anna", "A")
        cluster.pass(seconds: 100) { cluster[1].recordActivity("anna") }
        #expect(cluster[1].currentPresence("anna").presence == .offline)
        #expect(cluster[1].currentPresence("anna").activeAgo ?? .max > 90_000)
    }
}
