import ChangeFeeds
import Homeserver
import Keyspace
import MatrixModel
import Primitives
import Projections
import Synchronization
import TestLiterals
import Testing

private let rooms = PartitionID(1)
private let accounts = PartitionID(2)
private let alice: UserID = "@alice:t"
private let room: RoomID = "!r:t"

@Suite("Change feed")
struct ChangeFeedTests {
    /// Runs what the feed hands over, and counts how often it did.
    private final class Bells: Sendable {
        private let counts = Mutex<(handOvers: Int, rung: [String])>((0, []))

        func takeOver(_ wakes: [ChangeFeed.Wake]) {
            counts.withLock { $0.handOvers += 1 }
            for wake in wakes { wake() }
        }

        func bell(_ name: String) -> ChangeFeed.Wake {
            { [self] in counts.withLock { $0.rung.append(name) } }
        }

        var handOvers: Int { counts.withLock { $0.handOvers } }
        var rung: [String] { counts.withLock { $0.rung } }
    }

    private let bells = Bells()
    private let feed: ChangeFeed

    init() {
        let bells = bells
        feed = ChangeFeed { bells.takeOver($0) }
        feed.publish([], partition: rooms, applied: LogIndex(10))
        feed.publish([], partition: accounts, applied: LogIndex(20))
    }

    private func position(_ index: UInt64) -> StreamPosition { StreamPosition(LogIndex(index), 0) }

    private func say(_ index: UInt64, in room: RoomID = room) {
        feed.publish(
            [.room(roomID: room, position: position(index))],
            partition: rooms,
            applied: LogIndex(index)
        )
    }

    /// A subscription that follows rooms, and its serial.
    private func listen(_ user: UserID = alice, in names: [RoomID] = [room]) -> FeedListening {
        let first = feed.listen(userID: user, account: accounts, now: 0)
        if first.isNew { feed.follow(first.subscription, rooms: names) }
        return feed.listen(userID: user, account: accounts, now: 0)
    }

    private func wait(_ listening: FeedListening, _ name: String = "bell") -> FeedWaiter? {
        feed.wait(
            listening.subscription,
            after: listening.serial,
            now: 0,
            bells.bell(name)
        )
    }

    @Test("The feed knows the only event between two places, and since when no receipt came")
    func onlyEvent() {
        func only(_ from: UInt64, _ to: UInt64) -> StreamPosition? {
            feed.onlyEvent(
                in: room,
                of: rooms,
                from: .after(LogIndex(from)),
                to: .after(LogIndex(to))
            )
        }
        #expect(only(10, 12) == nil)
        say(12)
        #expect(only(10, 12) == position(12))
        #expect(only(12, 13) == nil)
        // Before its time there may have been more.
        #expect(only(9, 12) == nil)
        say(14)
        #expect(only(10, 14) == nil)
        #expect(only(10, 13) == nil)
        #expect(only(12, 14) == position(14))
        #expect(feed.lastReceipt(in: room, of: rooms) == LogIndex(10))
        feed.publish(
            [.receipts(roomID: room, index: LogIndex(15))],
            partition: rooms,
            applied: LogIndex(15)
        )
        #expect(feed.lastReceipt(in: room, of: rooms) == LogIndex(15))
        #expect(feed.lastReceipt(in: "!other:t", of: rooms) == LogIndex(10))
        #expect(feed.lastReceipt(in: room, of: PartitionID(3)) == nil)
    }

    @Test("An event rings everybody who waits on its room, all with one hand-over")
    func rings() throws {
        #expect(wait(listen(), "alice") != nil)
        #expect(wait(listen("@bob:t"), "bob") != nil)
        #expect(wait(listen("@carol:t", in: ["!other:t"]), "carol") != nil)
        say(11)
        #expect(bells.rung.sorted() == ["alice", "bob"])
        #expect(bells.handOvers == 1)
        #expect(feed.statistics.waiters == 1)
        // Once is once.
        say(12)
        #expect(bells.rung.count == 2)
    }

    @Test("Whoever looked before something happened may not wait for it")
    func listenThenLook() {
        let listening = listen()
        say(11)
        #expect(wait(listening) == nil)
        #expect(wait(listen()) != nil)
        #expect(bells.rung == [])
    }

    @Test("A wait that is given up does not ring, and one that rang cannot be given up")
    func givingUp() throws {
        let one = try #require(wait(listen(), "one"))
        let two = try #require(wait(listen(), "two"))
        #expect(feed.giveUp(one))
        #expect(!feed.giveUp(one))
        say(11)
        #expect(bells.rung == ["two"])
        #expect(!feed.giveUp(two))
        #expect(feed.statistics.waiters == 0)
    }

    @Test("Whoever waits for positions is woken once, when the last of them is there")
    func milestones() throws {
        func wait(_ bell: String, _ positions: [PartitionID: UInt64]) -> FeedMilestone? {
            feed.whenPublished(
                positions.map { (partition: $0.key, index: LogIndex($0.value)) },
                bells.bell(bell)
            )
        }
        feed.publish([], partition: rooms, applied: LogIndex(10))
        #expect(wait("none", [rooms: 10]) == nil)
        let both = try #require(wait("both", [rooms: 12, accounts: 100]))
        let given = try #require(wait("given up", [rooms: 11]))
        #expect(feed.giveUp(given))
        #expect(!feed.giveUp(given))
        feed.publish([], partition: accounts, applied: LogIndex(100))
        feed.publish([], partition: rooms, applied: LogIndex(11))
        #expect(bells.rung == [])
        feed.publish([], partition: rooms, applied: LogIndex(13))
        feed.publish([], partition: rooms, applied: LogIndex(14))
        #expect(bells.rung == ["both"])
        #expect(!feed.giveUp(both))
    }

    @Test("Where people follow more rooms than it remembers, it seldom looks for some to forget")
    func manyFollowed() {
        let followed = (0...ChangeFeed.roomsMax).map { number -> RoomID in "!\(number):t" }
        _ = listen(in: followed)
        say(11, in: followed[0])
        say(12, in: "!unfollowed:t")
        say(13, in: followed[1])
        #expect(feed.statistics.rooms == followed.count + 1)
        let known = feed.activity(of: [(followed[2], rooms, LogIndex(11))])
        #expect(known == [.quiet], "what it knew at the first look")
        for number in 0...followed.count / 2 { say(14, in: "!other\(number):t") }
        #expect(
            feed.statistics.rooms <= followed.count + 1,
            "it does forget when there are many more"
        )
    }

    @Test("A join is followed from then on, a leave no longer")
    func membership() {
        let listening = listen(in: [])
        func change(_ word: String, _ index: UInt64) {
            feed.publish(
                [.membership(userID: alice, roomID: room, membership: word)],
                partition: rooms,
                applied: LogIndex(index)
            )
        }
        #expect(wait(listening) != nil)
        say(11)
        #expect(bells.rung == [])
        change("join", 12)
        say(13)
        #expect(bells.rung.count == 1)
        #expect(wait(listen()) != nil)
        change("leave", 14)
        say(15)
        #expect(bells.rung.count == 1)
    }

    @Test("Account changes, lost devices and a deactivation ring too")
    func accountChanges() {
        let changes: [Change] = [
            .user(userID: alice, .memberships), .user(userID: alice, .wishes),
            .user(userID: alice, .accountData), .tokensVoided(userID: alice, deviceIDs: ["D"]),
            .deactivated(userID: alice), .receipts(roomID: room, index: LogIndex(26)),
        ]
        for (number, change) in changes.enumerated() {
            #expect(wait(listen()) != nil)
            feed.publish([change], partition: accounts, applied: LogIndex(21 + UInt64(number)))
            #expect(bells.rung.count == number + 1)
        }
        // Nothing of the account is unknown, and each part of it last changed at an index of its own.
        let floors = listen().account
        #expect(floors.memberships == LogIndex(21))
        #expect(floors.wishes == LogIndex(22))
        #expect(floors.accountData == LogIndex(23))
    }

    @Test("A room is quiet, talked in, changed or unknown, by index")
    func activity() {
        func activity(
            _ index: UInt64,
            _ name: RoomID = room,
            in partition: PartitionID = rooms
        ) -> FeedActivity {
            feed.activity(of: [(name, partition, LogIndex(index))])[0]
        }
        // Nothing is known of what came before the node started.
        #expect(activity(9) == .unknown)
        #expect(activity(10) == .quiet)
        say(11)
        #expect(activity(9) == .changed)
        #expect(activity(10) == .said)
        #expect(activity(11) == .quiet)
        #expect(activity(10, "!other:t") == .quiet)
        #expect(activity(50, in: PartitionID(9)) == .unknown)
        feed.publish(
            [.receipts(roomID: room, index: LogIndex(12))],
            partition: rooms,
            applied: LogIndex(12)
        )
        #expect(activity(11) == .changed)
        #expect(activity(12) == .quiet)
        let all = feed.activity(of: [11, 12, 9].map { (room, rooms, LogIndex($0)) })
        #expect(all == [.changed, .quiet, .changed])
    }

    @Test("Positions only grow, and bound what an answer may tell")
    func positions() {
        #expect(feed.published(rooms) == LogIndex(10))
        #expect(feed.published(PartitionID(9)) == nil)
        say(15)
        feed.publish([], partition: rooms, applied: LogIndex(12))
        let listening = listen()
        #expect(listening.bound(rooms) == LogIndex(15))
        #expect(listening.bound(PartitionID(9)) == LogIndex(.max))
    }

    private func typingNews(
        _ known: [UInt64],
        roomsMax: Int = 64,
        now: WallTime
    ) -> TypingNews {
        feed.typingNews(listen().subscription, known: known, roomsMax: roomsMax, now: now)
    }

    @Test("Typing is told to who does not know it, and ends by itself")
    func typing() {
        let silent = typingNews([], now: 0)
        #expect(silent.rooms == [] && silent.known == [])
        #expect(wait(listen()) != nil)
        feed.setTyping(roomID: room, userID: "@bob:t", until: 100, now: 0)
        #expect(bells.rung.count == 1)
        let begun = typingNews([], now: 50)
        #expect(begun.rooms.map(\.roomID) == [room] && begun.rooms[0].userIDs == ["@bob:t"])
        #expect(typingNews(begun.known, now: 50).rooms == [])
        // The same again changes nothing but the end.
        feed.setTyping(roomID: room, userID: "@bob:t", until: 200, now: 60)
        let same = typingNews(begun.known, now: 150)
        #expect(same.rooms == [] && same.known == begun.known)
        #expect(wait(listen()) != nil)
        feed.sweep(now: 200)
        #expect(bells.rung.count == 2)
        let ended = typingNews(begun.known, now: 200)
        #expect(ended.rooms.map(\.roomID) == [room] && ended.rooms[0].userIDs == [])
        #expect(ended.known == [])
        #expect(typingNews([], now: 200).rooms == [])
        #expect(feed.typing(in: room, now: 200) == [])
    }

    @Test("Nobody types for hours because the machine's time was set back")
    func typingSetBack() {
        let ahead: WallTime = 7_200_000
        feed.setTyping(
            roomID: room,
            userID: "@bob:t",
            until: ahead.adding(milliseconds: 30_000),
            now: ahead
        )
        #expect(feed.typing(in: room, now: ahead.adding(milliseconds: 1)) == ["@bob:t"])
        let begun = typingNews([], now: ahead.adding(milliseconds: 1))
        #expect(feed.typing(in: room, now: 1_000) == [])
        #expect(typingNews(begun.known, now: 1_000).rooms.map(\.userIDs) == [[]])
    }

    @Test("Nobody is told of more typing than they can say again, and of every end")
    func muchTyping() {
        let rooms = (0..<3).map { number -> RoomID in "!r\(number):t" }
        feed.follow(listen().subscription, rooms: rooms)
        for room in rooms { feed.setTyping(roomID: room, userID: "@bob:t", until: 100, now: 0) }
        let begun = typingNews([], roomsMax: 2, now: 0)
        #expect(begun.rooms.map(\.roomID) == ["!r0:t", "!r1:t"] && begun.known.count == 2)
        feed.setTyping(roomID: "!r0:t", userID: "@bob:t", until: nil, now: 50)
        feed.setTyping(roomID: "!r1:t", userID: "@carol:t", until: 100, now: 50)
        let next = typingNews(begun.known, roomsMax: 2, now: 50)
        #expect(next.rooms.map(\.roomID) == ["!r0:t", "!r1:t", "!r2:t"])
        #expect(next.rooms.map(\.userIDs.count) == [0, 2, 1])
        #expect(typingNews(next.known, now: 100).rooms.map(\.userIDs) == [[], []])
    }

    @Test("A subscription nobody uses is dropped, one that waits is not")
    func idle() {
        let gone = listen()
        let kept = listen("@bob:t")
        #expect(wait(kept, "bob") != nil)
        feed.sweep(now: WallTime(milliseconds: ChangeFeed.idleLimit + 30_001))
        #expect(feed.statistics.subscriptions == 1)
        #expect(wait(gone) == nil)
        say(11)
        #expect(bells.rung == ["bob"])
        // The place is used again, and the old ticket does not open it.
        let fresh = listen("@carol:t")
        #expect(fresh.subscription != gone.subscription)
        #expect(wait(gone) == nil)
    }

    @Test("Observers hear what caches must heed, and nothing else")
    func observers() {
        let heard = Mutex<[Change]>([])
        feed.observe { change in heard.withLock { $0.append(change) } }
        let telling: [Change] = [
            .keysDestroyed([4]), .tokensVoided(userID: alice, deviceIDs: ["D"]),
            .deactivated(userID: alice),
        ]
        feed.publish(
            telling + [
                .user(userID: alice, .wishes), .keyBlock,
                .room(roomID: room, position: position(11)),
            ],
            partition: rooms,
            applied: LogIndex(11)
        )
        #expect(heard.withLock { $0 } == telling)
    }

    @Test(
        "Since when a room stands as it does is known up to where it was published, or not at all"
    )
    func standing() {
        func standing(_ index: UInt64, of room: RoomID = room) -> [LogIndex]? {
            feed.standing(of: room, in: rooms, asOf: LogIndex(index)).map {
                [$0.lastEvent, $0.lastRedaction]
            }
        }
        #expect(standing(10) == [LogIndex(10), LogIndex(10)] && standing(11) == nil)
        feed.publish(
            [.redaction(roomID: room, index: LogIndex(11))],
            partition: rooms,
            applied: LogIndex(11)
        )
        say(12)
        #expect(standing(12) == [LogIndex(12), LogIndex(11)] && standing(13) == nil)
        #expect(standing(12, of: "!other:t") == [LogIndex(10), LogIndex(10)])
        #expect(feed.standing(of: room, in: .keys, asOf: .zero) == nil)
    }

    @Test("The key partition, whose number is the greatest, takes no more room than another")
    func keyPartition() {
        feed.publish([], partition: .keys, applied: LogIndex(3))
        feed.publish([], partition: .control, applied: LogIndex(4))
        #expect(feed.published(.keys) == LogIndex(3) && feed.published(.control) == LogIndex(4))
        let listening = listen()
        #expect(listening.bound(.keys) == LogIndex(3) && listening.bound(rooms) == LogIndex(10))
        #expect(feed.statistics.places == 5)
    }
}
