import ChangeFeeds
import MatrixModel
import Partitions
import Primitives
import Synchronization
import TestLiterals
import Testing

/// What the nodes of a cluster keep in memory of who is there. A second passes with each turn, and letters arrive
/// between two, unless they are lost.
private final class Town: Sendable {
    private let clock = Mutex<WallTime>(1_700_000_000_000)
    private let post = Mutex<[(to: NodeID, letter: PeerPresence)]>([])
    private let boards = Mutex<[NodeID: PresenceBoard]>([:])
    private let lives = Mutex<UInt32>(0)
    private let homes = Mutex<[UserID: [RoomID]]>([:])
    /// Nodes from which nothing arrives.
    let mute = Mutex<Set<NodeID>>([])
    let peopleSaid = Mutex<Int>(0)
    let rung = Mutex<[UserID]>([])

    init(nodes: UInt32, rooms: [UserID: [RoomID]]) {
        homes.withLock { $0 = rooms }
        for node in 1...nodes { start(NodeID(node)) }
        pass(seconds: 3)
    }

    subscript(_ node: UInt32) -> PresenceBoard { boards.withLock { $0[NodeID(node)]! } }

    /// Begins with nothing in mind, whatever was before.
    func start(_ node: NodeID) {
        let life = lives.withLock { lives -> UInt32 in
            lives += 1
            return lives
        }
        let board = PresenceBoard(
            of: node,
            life: life,
            now: { [unowned self] in clock.withLock { $0 } },
            others: { [unowned self] in
                boards.withLock { $0.keys.filter { $0 != node }.sorted() }
            },
            send: { [unowned self] letters in
                for case (let to, .presence(let letter)) in letters {
                    post.withLock { $0.append((to, letter)) }
                }
            }
        )
        boards.withLock { $0[node] = board }
    }

    func end(_ node: NodeID) { _ = boards.withLock { $0.removeValue(forKey: node) } }

    func enter(_ user: UserID, _ room: RoomID) {
        homes.withLock { $0[user, default: []].append(room) }
        for board in boards.withLock({ Array($0.values) }) { board.noteRooms(of: user) }
    }

    func rooms(of user: UserID) -> [RoomID] { homes.withLock { $0[user] ?? [] } }

    private func acquaintances(of user: UserID) -> [UserID] {
        let mine = Set(rooms(of: user))
        return homes.withLock { $0.filter { !mine.isDisjoint(with: $0.value) }.map(\.key) }
    }

    /// - Parameter keep: done each second before the nodes' turns, as clients do that ask again and again.
    func pass(seconds: Int, _ keep: () -> Void = {}) {
        for _ in 0..<seconds {
            clock.withLock { $0 = $0.adding(milliseconds: 1_000) }
            keep()
            for (_, board) in boards.withLock({ $0.sorted { $0.key < $1.key } }) {
                let woken = board.turn(rooms: rooms, acquaintances: acquaintances)
                rung.withLock { $0 += woken }
            }
            let letters = post.withLock { post in
                defer { post = [] }
                return post
            }
            for (to, letter) in letters where !mute.withLock({ $0.contains(letter.from) }) {
                peopleSaid.withLock { $0 += letter.people.count }
                boards.withLock { $0[to] }?.hear(letter)
            }
        }
    }
}

/// A client that remembers what it was told, and its place.
private struct Reader {
    let name: UserID
    var place: PresenceMark?
    var told: [UserID: Presence] = [:]
    var status: [UserID: String] = [:]
    var newsCount = 0

    init(_ name: UserID) { self.name = name }

    /// - Returns: Whether there was something that it had waited for.
    @discardableResult
    mutating func look(_ town: Town, at node: UInt32, newRooms: [RoomID] = []) -> Bool {
        let news = town[node].news(for: name, since: place, newRooms: newRooms) {
            town.rooms(of: name)
        }
        place = news.place
        for person in news.people {
            let user = UserID(trusted: person.userID)
            told[user] = person.presence
            status[user] = person.status
        }
        newsCount += news.isNews ? 1 : 0
        return news.isNews
    }
}

@Suite("Presence")
struct PresenceTests {
    private static let rooms: [UserID: [RoomID]] = [
        "anna": ["hall"], "bert": ["hall", "attic"], "carl": ["shed"],
    ]

    private func town(nodes: UInt32 = 3) -> Town { Town(nodes: nodes, rooms: Self.rooms) }

    @Test("Whoever shares a room with somebody is told, at another node too, and nobody else")
    func told() {
        let town = town()
        var (bert, carl) = (Reader("bert"), Reader("carl"))
        bert.look(town, at: 2)
        carl.look(town, at: 2)
        town[1].sync("anna", "A", saying: nil, waiting: 30_000)
        town.pass(seconds: 3)
        #expect(town.rung.withLock { $0 } == ["bert"])
        bert.look(town, at: 2)
        carl.look(town, at: 2)
        #expect(bert.told == ["anna": .online] && carl.told.isEmpty)

        town[1].set(.unavailable, status: "at lunch", of: "anna", "A")
        town.pass(seconds: 10)
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .unavailable] && bert.status == ["anna": "at lunch"])
        let isNews = bert.look(town, at: 2)
        #expect(!isNews, "nothing comes twice")
        var late = Reader("bert")
        late.look(town, at: 3)
        #expect(late.told == ["anna": .unavailable] && late.status == ["anna": "at lunch"])
    }

    @Test("The most active device counts, wherever it is, and who does not come back is gone")
    func devices() {
        let town = town()
        var bert = Reader("bert")
        town[1].sync("anna", "phone", saying: .unavailable, waiting: 30_000)
        town[3].sync("anna", "desk", saying: .online, waiting: 0)
        town.pass(seconds: 3)
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .online])
        town.pass(seconds: 35)
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .unavailable], "the desk asked nothing for 30 s")
        town.pass(seconds: 35)
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .offline])
        #expect(town[2].seen("anna").presence == .offline)
    }

    @Test("Who only asks for news is away after five minutes, and back with the first word")
    func idle() {
        let town = town(nodes: 2)
        var bert = Reader("bert")
        let polls = { town[1].sync("anna", "A", saying: nil, waiting: 30_000) }
        town.pass(seconds: 290, polls)
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .online])
        town.pass(seconds: 20, polls)
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .unavailable])
        // Through another node than the one where she listens.
        town[2].act("anna")
        town.pass(seconds: 10, polls)
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .online])
        town.pass(seconds: 600) { town[1].sync("anna", "A", saying: .online, waiting: 30_000) }
        #expect(town[2].seen("anna").presence == .online, "her client says that she is there")
    }

    @Test("Who flips their presence all the time is told and heard of now and then")
    func flipping() {
        let town = town()
        var bert = Reader("bert")
        bert.look(town, at: 2)
        var count = 0
        town.pass(seconds: 300) {
            for _ in 0..<100 {
                count += 1
                town[1].set(
                    count % 2 == 0 ? .online : .offline,
                    status: "\(count)",
                    of: "anna",
                    "A"
                )
            }
            bert.look(town, at: 2)
        }
        #expect((30...61).contains(bert.newsCount))
        #expect(town.peopleSaid.withLock { $0 } <= 2 * 62, "to each of two nodes")
        #expect(town.rung.withLock { $0.count } <= 31, "her own clients and his: one turn in 10 s")
        town.pass(seconds: 10)
        bert.look(town, at: 2)
        #expect(bert.status == ["anna": "\(count)"], "the last word is told")
    }

    @Test("A node that dies takes its people with it, but for those who go to another")
    func deadNode() {
        let town = town()
        var bert = Reader("bert")
        town.enter("dora", "hall")
        town[1].sync("anna", "A", saying: nil, waiting: 3_600_000)
        town[1].sync("dora", "D", saying: nil, waiting: 3_600_000)
        town.pass(seconds: 5)
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .online, "dora": .online])
        town.end(NodeID(1))
        town.pass(seconds: 5)
        town[3].sync("dora", "D", saying: nil, waiting: 60_000)
        town.pass(seconds: 30)
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .offline, "dora": .online])
    }

    @Test(
        "A node that starts anew knows what changed meanwhile, and its people are not taken for gone"
    )
    func restartedNode() {
        let town = town()
        var (bert, dora) = (Reader("bert"), Reader("dora"))
        town.enter("dora", "hall")
        town.enter("emil", "hall")
        for user in ["anna", "dora"] as [UserID] {
            town[1].sync(user, "1", saying: .online, waiting: 3_600_000)
        }
        town[2].sync("emil", "E", saying: .online, waiting: 0)
        town.pass(seconds: 5)
        bert.look(town, at: 2)
        dora.look(town, at: 1)
        #expect(dora.told == ["anna": .online, "emil": .online])
        town.end(NodeID(1))
        // Emil goes while it is away.
        town[2].set(.offline, status: "", of: "emil", "E")
        town.pass(seconds: 15)
        town.start(NodeID(1))
        dora.look(town, at: 1)
        #expect(dora.told["emil"] == .online, "nothing is known yet, and nothing passed over")
        town.pass(seconds: 4) { bert.look(town, at: 2) }
        dora.look(town, at: 1)
        #expect(dora.told == ["anna": .online, "emil": .offline])
        #expect(bert.told == ["anna": .online, "dora": .online, "emil": .offline])
        // Who does not come back was there for the last time.
        town.pass(seconds: 70) { town[1].sync("dora", "1", saying: .online, waiting: 30_000) }
        bert.look(town, at: 2)
        #expect(bert.told == ["anna": .offline, "dora": .online, "emil": .offline])
    }

    @Test("After a time that no node remembers, those who do not come back are said to be gone")
    func forgottenTime() {
        let town = town(nodes: 1)
        var bert = Reader("bert")
        town.enter("dora", "hall")
        for user in ["anna", "dora"] as [UserID] {
            town[1].sync(user, "1", saying: nil, waiting: 30_000)
        }
        town.pass(seconds: 2)
        bert.look(town, at: 1)
        #expect(bert.told == ["anna": .online, "dora": .online])
        town.start(NodeID(1))
        town.pass(seconds: 2)
        var fresh = Reader("bert")
        town.pass(seconds: 70) {
            town[1].sync("dora", "1", saying: nil, waiting: 30_000)
            bert.look(town, at: 1)
        }
        #expect(bert.told == ["anna": .offline, "dora": .online])
        fresh.look(town, at: 1)
        #expect(fresh.told == ["dora": .online])
    }

    @Test("A letter that was lost is missed, and asked for")
    func lostLetters() {
        let town = town()
        town.mute.withLock { $0 = [NodeID(1)] }
        town[1].sync("anna", "A", saying: .online, waiting: 3_600_000)
        town.pass(seconds: 2)
        town.mute.withLock { $0 = [] }
        #expect(town[2].seen("anna").presence == .offline)
        town.pass(seconds: 15)
        #expect(town[2].seen("anna").presence == .online)
    }

    @Test("Who goes to and fro between nodes is told once, and waits in peace")
    func changingNodes() {
        let town = town()
        var bert = Reader("bert")
        bert.look(town, at: 2)
        bert.look(town, at: 3)
        #expect(bert.newsCount == 0)
        town[1].sync("anna", "A", saying: nil, waiting: 600_000)
        town.pass(seconds: 3)
        for turn in 0..<20 {
            bert.look(town, at: turn % 2 == 0 ? 2 : 3)
            town.pass(seconds: 1)
        }
        #expect(bert.told == ["anna": .online] && bert.newsCount == 1)
    }

    @Test("Who comes into a room is told who is there, and is heard of")
    func newRoom() {
        let town = town()
        var (anna, carl) = (Reader("anna"), Reader("carl"))
        for user in ["anna", "carl"] as [UserID] {
            town[1].sync(user, "1", saying: nil, waiting: 600_000)
        }
        town.pass(seconds: 5)
        anna.look(town, at: 1)
        carl.look(town, at: 1)
        #expect(carl.told.isEmpty && anna.told.isEmpty)
        town.enter("carl", "hall")
        let isNews = carl.look(town, at: 1, newRooms: ["hall"])
        #expect(isNews)
        #expect(carl.told == ["anna": .online])
        town.pass(seconds: 10)
        anna.look(town, at: 1)
        #expect(anna.told == ["carl": .online])
    }

    @Test("Of very many, some are told at a time, and few are woken at once")
    func crowd() {
        let crowd: [UserID] = (0..<1_200).map { "p\($0)" }
        let town = Town(
            nodes: 1,
            rooms: Dictionary(uniqueKeysWithValues: crowd.map { ($0, ["hall"]) })
        )
        for user in crowd {
            town[1].sync(user, "1", saying: nil, waiting: 600_000)
            var reader = Reader(user)
            reader.look(town, at: 1)
        }
        var reader = Reader("p0")
        var woken = 0
        for _ in 0..<8 {
            town.pass(seconds: 1)
            let rung = town.rung.withLock { $0.count }
            #expect(rung - woken <= 200)
            woken = rung
        }
        #expect(woken > 1_000)
        var looks = 0
        while reader.look(town, at: 1) { looks += 1 }
        #expect(reader.told.count == 1_199 && looks == 3)
    }

    @Test("Nobody learns when somebody did something whom they take for offline")
    func hidden() {
        let town = town(nodes: 1)
        town[1].sync("anna", "A", saying: .online, waiting: 0)
        town[1].set(.offline, status: "", of: "anna", "A")
        town.pass(seconds: 100) { town[1].act("anna") }
        #expect(town[1].seen("anna").presence == .offline)
        #expect(town[1].seen("anna").activeAgo ?? .max > 90_000)
    }
}
