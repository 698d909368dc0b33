import ChangeFeeds
import Homeserver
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

/// Tests of the change feed: subscriptions, wake-ups, room activity and typing notifications.
@Suite("Change feed")
struct ChangeFeedTests {
    /// A test double that runs the feed's wake callbacks and records the batches and the waiters
    /// woken.
    private final class WakeRecorder: Sendable {
        private let counts = Mutex<(handOvers: Int, rung: [String])>((0, []))

        func runBatch(_ wakes: [ChangeFeed.Wake]) {
            counts.withLock { $0.handOvers += 1 }
            for wake in wakes { wake() }
        }

        func wake(_ name: String) -> ChangeFeed.Wake {
            { [self] in counts.withLock { $0.rung.append(name) } }
        }

        var batches: Int { counts.withLock { $0.handOvers } }
        var woken: [String] { counts.withLock { $0.rung } }
    }

    private let wakeRecorder = WakeRecorder()
    private let feed: ChangeFeed

    init() {
        let wakeRecorder = wakeRecorder
        feed = ChangeFeed { wakeRecorder.runBatch($0) }
        // Background delays pass at once. `BackgroundQueueTests` covers them.
        feed.startBackground(schedule: { $1() }, execute: { $0() })
        feed.publish([], partition: rooms, applied: LogIndex(10))
        feed.publish([], partition: accounts, applied: LogIndex(20))
    }

    private func position(_ index: UInt64) -> StreamPosition { StreamPosition(LogIndex(index), 0) }

    private func publishEvent(_ index: UInt64, in room: RoomID = room) {
        feed.publish(
            [.room(roomID: room, position: position(index))],
            partition: rooms,
            applied: LogIndex(index)
        )
    }

    /// Returns a subscription that follows the given rooms, with its current serial number.
    private func listen(_ user: UserID = alice, in names: [RoomID] = [room]) -> FeedListenResult {
        let first = feed.listen(userID: user, account: accounts, now: 0)
        if first.isNew { feed.follow(first.subscription, rooms: names) }
        return feed.listen(userID: user, account: accounts, now: 0)
    }

    private func wait(_ listening: FeedListenResult, _ name: String = "bell") -> FeedWaiter? {
        let wake = wakeRecorder.wake(name)
        return feed.wait(listening.subscription, after: listening.serial, now: 0) { _ in wake() }
    }

    @Test("A replaced partition wakes all waiters and makes its earlier activity unknown")
    func partitionReplaced() {
        #expect(wait(listen()) != nil)
        feed.publish([.partitionReplaced(rooms)], partition: rooms, applied: LogIndex(50))
        #expect(wakeRecorder.woken == ["bell"])
        let asked = [49, 50].map { (roomID: room, partition: rooms, since: LogIndex($0)) }
        #expect(feed.activity(of: asked) == [.unknown, .quiet])
        #expect(
            feed.changeIndexes(of: room, in: rooms, asOf: LogIndex(50))?.lastRedaction
                == LogIndex(50)
        )

        feed.publish([.partitionReplaced(accounts)], partition: accounts, applied: LogIndex(60))
        let listening = feed.listen(userID: alice, account: accounts, now: 0)
        #expect(listening.isNew && listening.account.memberships == LogIndex(60))
    }

    @Test("The feed reports the only event between two positions and the index of the last receipt")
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
        publishEvent(12)
        #expect(only(10, 12) == position(12))
        #expect(only(12, 13) == nil)
        // The feed has no information about events from before it started.
        #expect(only(9, 12) == nil)
        publishEvent(14)
        #expect(only(10, 14) == nil)
        #expect(only(10, 13) == nil)
        #expect(only(12, 14) == position(14))
        #expect(feed.changeIndexes(of: room, in: rooms, asOf: .zero)?.lastReceipt == LogIndex(10))
        feed.publish(
            [.receipts(roomID: room, index: LogIndex(15), readers: [])],
            partition: rooms,
            applied: LogIndex(15)
        )
        #expect(feed.changeIndexes(of: room, in: rooms, asOf: .zero)?.lastReceipt == LogIndex(15))
        #expect(
            feed.changeIndexes(of: "!other:t", in: rooms, asOf: .zero)?.lastReceipt == LogIndex(10)
        )
        #expect(feed.changeIndexes(of: room, in: PartitionID(3), asOf: .zero)?.lastReceipt == nil)
    }

    @Test("An event wakes all waiters of its room in one batch")
    func wakesRoomWaiters() throws {
        #expect(wait(listen(), "alice") != nil)
        #expect(wait(listen("@bob:t"), "bob") != nil)
        #expect(wait(listen("@carol:t", in: ["!other:t"]), "carol") != nil)
        publishEvent(11)
        #expect(wakeRecorder.woken.sorted() == ["alice", "bob"])
        #expect(wakeRecorder.batches == 1)
        #expect(feed.statistics.waiters == 1)
        // A waiter is woken only once.
        publishEvent(12)
        #expect(wakeRecorder.woken.count == 2)
    }

    @Test("A wait is refused if a change arrived after the serial number was read")
    func staleSerial() {
        let listening = listen()
        publishEvent(11)
        #expect(wait(listening) == nil)
        #expect(wait(listen()) != nil)
        #expect(wakeRecorder.woken == [])
    }

    @Test("A cancelled wait is not woken, and a woken wait cannot be cancelled")
    func givingUp() throws {
        let one = try #require(wait(listen(), "one"))
        let two = try #require(wait(listen(), "two"))
        #expect(feed.cancel(one))
        #expect(!feed.cancel(one))
        publishEvent(11)
        #expect(wakeRecorder.woken == ["two"])
        #expect(!feed.cancel(two))
        #expect(feed.statistics.waiters == 0)
    }

    @Test("A wait for several positions is woken once, when the last position is published")
    func milestones() throws {
        func wait(_ wake: String, _ positions: [PartitionID: UInt64]) -> FeedMilestone? {
            feed.whenPublished(
                positions.map { (partition: $0.key, index: LogIndex($0.value)) },
                wakeRecorder.wake(wake)
            )
        }
        feed.publish([], partition: rooms, applied: LogIndex(10))
        #expect(wait("none", [rooms: 10]) == nil)
        let both = try #require(wait("both", [rooms: 12, accounts: 100]))
        let given = try #require(wait("given up", [rooms: 11]))
        #expect(feed.cancel(given))
        #expect(!feed.cancel(given))
        feed.publish([], partition: accounts, applied: LogIndex(100))
        feed.publish([], partition: rooms, applied: LogIndex(11))
        #expect(wakeRecorder.woken == [])
        feed.publish([], partition: rooms, applied: LogIndex(13))
        feed.publish([], partition: rooms, applied: LogIndex(14))
        #expect(wakeRecorder.woken == ["both"])
        #expect(!feed.cancel(both))
    }

    @Test("The feed evicts rooms only rarely when users follow more rooms than its limit")
    func manyFollowed() {
        let followed = (0...ChangeFeed.roomsMax).map { number -> RoomID in "!\(number):t" }
        _ = listen(in: followed)
        publishEvent(11, in: followed[0])
        publishEvent(12, in: "!unfollowed:t")
        publishEvent(13, in: followed[1])
        #expect(feed.statistics.rooms == followed.count + 1)
        let known = feed.activity(of: [(followed[2], rooms, LogIndex(11))])
        #expect(known == [.quiet], "what it knew at the first look")
        for number in 0...followed.count / 2 { publishEvent(14, in: "!other\(number):t") }
        #expect(
            feed.statistics.rooms <= followed.count + 1,
            "it does forget when there are many more"
        )
    }

    @Test("A subscription follows a room after a join and stops following it after a leave")
    func membership() {
        let listening = listen(in: [])
        func change(_ membership: String, _ index: UInt64) {
            feed.publish(
                [.membership(userID: alice, roomID: room, membership: membership)],
                partition: rooms,
                applied: LogIndex(index)
            )
        }
        #expect(wait(listening) != nil)
        publishEvent(11)
        #expect(wakeRecorder.woken == [])
        change("join", 12)
        publishEvent(13)
        #expect(wakeRecorder.woken.count == 1)
        #expect(wait(listen()) != nil)
        change("leave", 14)
        publishEvent(15)
        #expect(wakeRecorder.woken.count == 1)
    }

    @Test("A removal that the account has not recorded ends a wait at its timeout")
    func removalAtTimeout() throws {
        let waiter = try #require(wait(listen()))
        #expect(!feed.wakeIfChanged(waiter))
        feed.publish(
            [.membership(userID: alice, roomID: room, membership: "leave")],
            partition: rooms,
            applied: LogIndex(11)
        )
        #expect(wakeRecorder.woken == [])
        #expect(feed.wakeIfChanged(waiter))
        #expect(wakeRecorder.woken.count == 1)
        #expect(!feed.wakeIfChanged(try #require(wait(listen()))))
    }

    @Test("Account changes, revoked tokens, deactivation and receipts wake waiters")
    func accountChanges() {
        let changes: [Change] = [
            .user(userID: alice, .memberships), .user(userID: alice, .pushSettings),
            .user(userID: alice, .accountData), .tokensRevoked(userID: alice, deviceIDs: ["D"]),
            .deactivated(userID: alice), .receipts(roomID: room, index: LogIndex(26), readers: []),
        ]
        for (number, change) in changes.enumerated() {
            #expect(wait(listen()) != nil)
            feed.publish([change], partition: accounts, applied: LogIndex(21 + UInt64(number)))
            #expect(wakeRecorder.woken.count == number + 1)
        }
        // The feed tracks the index of the last change separately for each part of the account.
        let floors = listen().account
        #expect(floors.memberships == LogIndex(21))
        #expect(floors.notificationSettings == LogIndex(22))
        #expect(floors.accountData == LogIndex(23))
    }

    @Test("Room activity since an index is reported as quiet, changed or unknown")
    func activity() {
        func activity(
            _ index: UInt64,
            _ name: RoomID = room,
            in partition: PartitionID = rooms
        ) -> FeedActivity {
            feed.activity(of: [(name, partition, LogIndex(index))])[0]
        }
        // The feed has no information about changes from before the node started.
        #expect(activity(9) == .unknown)
        #expect(activity(10) == .quiet)
        publishEvent(11)
        #expect(activity(9) == .changed)
        #expect(activity(10) == .changed)
        #expect(activity(11) == .quiet)
        #expect(activity(10, "!other:t") == .quiet)
        #expect(activity(50, in: PartitionID(9)) == .unknown)
        feed.publish(
            [.receipts(roomID: room, index: LogIndex(12), readers: [])],
            partition: rooms,
            applied: LogIndex(12)
        )
        #expect(activity(11) == .changed)
        #expect(activity(12) == .quiet)
        let all = feed.activity(of: [11, 12, 9].map { (room, rooms, LogIndex($0)) })
        #expect(all == [.changed, .quiet, .changed])
    }

    @Test("Published positions never decrease and are the upper bound of a response")
    func positions() {
        #expect(feed.published(rooms) == LogIndex(10))
        #expect(feed.published(PartitionID(9)) == nil)
        publishEvent(15)
        feed.publish([], partition: rooms, applied: LogIndex(12))
        let listening = listen()
        #expect(listening.bound(rooms) == LogIndex(15))
        #expect(listening.bound(PartitionID(9)) == LogIndex(.max))
    }

    private func typingUpdates(
        _ known: [UInt64],
        roomsMax: Int = 64,
        now: WallTime
    ) -> TypingUpdates {
        feed.typingUpdates(listen().subscription, known: known, roomsMax: roomsMax, now: now)
    }

    @Test("Typing notifications are sent only to clients that lack them, and expire automatically")
    func typing() {
        let silent = typingUpdates([], now: 0)
        #expect(silent.rooms == [] && silent.known == [])
        #expect(wait(listen()) != nil)
        feed.setTyping(roomID: room, userID: "@bob:t", until: 100, now: 0)
        #expect(wakeRecorder.woken.count == 1)
        let begun = typingUpdates([], now: 50)
        #expect(begun.rooms.map(\.roomID) == [room] && begun.rooms[0].userIDs == ["@bob:t"])
        #expect(typingUpdates(begun.known, now: 50).rooms == [])
        // Repeating a typing notification changes only its expiry time.
        feed.setTyping(roomID: room, userID: "@bob:t", until: 200, now: 60)
        let same = typingUpdates(begun.known, now: 150)
        #expect(same.rooms == [] && same.known == begun.known)
        #expect(wait(listen()) != nil)
        feed.sweep(now: 200)
        #expect(wakeRecorder.woken.count == 2)
        let ended = typingUpdates(begun.known, now: 200)
        #expect(ended.rooms.map(\.roomID) == [room] && ended.rooms[0].userIDs == [])
        #expect(ended.known == [])
        #expect(typingUpdates([], now: 200).rooms == [])
        #expect(feed.typing(in: room, now: 200) == [])
    }

    @Test("A token keeps the typing state of a room that the response cannot contain")
    func heldTyping() {
        let subscription = listen().subscription
        feed.setTyping(roomID: room, userID: "@bob:t", until: 100, now: 0)
        let known = typingUpdates([], now: 0).known
        func updates(only rooms: Set<RoomID>?) -> TypingUpdates {
            feed.typingUpdates(subscription, known: known, roomsMax: 64, only: rooms, now: 200)
        }
        #expect(updates(only: []).rooms == [] && updates(only: []).known == known)
        #expect(updates(only: [room]).rooms.map(\.userIDs) == [[]])
        feed.follow(subscription, rooms: ["!other:t"])
        #expect(updates(only: ["!other:t"]).known == known && known.count == 1)
        #expect(updates(only: nil).known == [])
    }

    @Test("A typing notification ends when the wall clock is set back")
    func typingSetBack() {
        let ahead: WallTime = 7_200_000
        feed.setTyping(
            roomID: room,
            userID: "@bob:t",
            until: ahead.adding(milliseconds: 30_000),
            now: ahead
        )
        #expect(feed.typing(in: room, now: ahead.adding(milliseconds: 1)) == ["@bob:t"])
        let begun = typingUpdates([], now: ahead.adding(milliseconds: 1))
        #expect(feed.typing(in: room, now: 1_000) == [])
        #expect(typingUpdates(begun.known, now: 1_000).rooms.map(\.userIDs) == [[]])
    }

    @Test("Typing updates respect the room limit but always report that typing has ended")
    func muchTyping() {
        let rooms = (0..<3).map { number -> RoomID in "!r\(number):t" }
        feed.follow(listen().subscription, rooms: rooms)
        for room in rooms { feed.setTyping(roomID: room, userID: "@bob:t", until: 100, now: 0) }
        let begun = typingUpdates([], roomsMax: 2, now: 0)
        #expect(begun.rooms.map(\.roomID) == ["!r0:t", "!r1:t"] && begun.known.count == 2)
        feed.setTyping(roomID: "!r0:t", userID: "@bob:t", until: nil, now: 50)
        feed.setTyping(roomID: "!r1:t", userID: "@carol:t", until: 100, now: 50)
        let next = typingUpdates(begun.known, roomsMax: 2, now: 50)
        #expect(next.rooms.map(\.roomID) == ["!r0:t", "!r1:t", "!r2:t"])
        #expect(next.rooms.map(\.userIDs.count) == [0, 2, 1])
        #expect(typingUpdates(next.known, now: 100).rooms.map(\.userIDs) == [[], []])
    }

    @Test("A user's activity query covers rooms that the subscription does not follow")
    func activityOfUser() {
        let subscription = listen().subscription
        func activity(_ names: [RoomID]) -> [FeedActivity] {
            feed.activity(of: names, in: [(0..<2, rooms, LogIndex(10))], for: subscription)
        }
        #expect(activity([room, "!left:t", "!b:t"]) == [.quiet, .quiet, .unknown])
        publishEvent(11, in: "!left:t")
        #expect(activity([room, "!left:t", "!b:t"]) == [.quiet, .changed, .unknown])
        #expect(activity(["!left:t", room, "!b:t"]) == [.changed, .quiet, .unknown])
    }

    @Test("An idle subscription is dropped, but a subscription with a waiter is kept")
    func idle() {
        let gone = listen()
        let kept = listen("@bob:t")
        #expect(wait(kept, "bob") != nil)
        feed.sweep(now: WallTime(milliseconds: ChangeFeed.idleLimit + 30_001))
        #expect(feed.statistics.subscriptions == 1)
        #expect(wait(gone) == nil)
        publishEvent(11)
        #expect(wakeRecorder.woken == ["bob"])
        // The slot is reused, and the old subscription handle is not valid for it.
        let fresh = listen("@carol:t")
        #expect(fresh.subscription != gone.subscription)
        #expect(wait(gone) == nil)
    }

    @Test("Observers receive only the changes that invalidate caches")
    func observers() {
        let observed = Mutex<[Change]>([])
        feed.observe { change in observed.withLock { $0.append(change) } }
        let relevant: [Change] = [
            .keysDestroyed([4]), .tokensRevoked(userID: alice, deviceIDs: ["D"]),
            .deactivated(userID: alice),
        ]
        feed.publish(
            relevant + [
                .user(userID: alice, .pushSettings), .keyBlock,
                .room(roomID: room, position: position(11)),
            ],
            partition: rooms,
            applied: LogIndex(11)
        )
        #expect(observed.withLock { $0 } == relevant)
    }

    @Test(
        "A room's last event and redaction indexes are available only up to the published index"
    )
    func changeIndexes() {
        func changeIndexes(_ index: UInt64, of room: RoomID = room) -> [LogIndex]? {
            feed.changeIndexes(of: room, in: rooms, asOf: LogIndex(index)).map {
                [$0.lastEvent, $0.lastRedaction]
            }
        }
        #expect(changeIndexes(10) == [LogIndex(10), LogIndex(10)] && changeIndexes(11) == nil)
        feed.publish(
            [.redaction(roomID: room, index: LogIndex(11))],
            partition: rooms,
            applied: LogIndex(11)
        )
        publishEvent(12)
        #expect(changeIndexes(12) == [LogIndex(12), LogIndex(11)] && changeIndexes(13) == nil)
        #expect(changeIndexes(12, of: "!other:t") == [LogIndex(10), LogIndex(10)])
        #expect(feed.changeIndexes(of: room, in: .keys, asOf: .zero) == nil)
    }

    @Test("The key partition uses only one slot although its ID is the largest")
    func keyPartition() {
        feed.publish([], partition: .keys, applied: LogIndex(3))
        feed.publish([], partition: .control, applied: LogIndex(4))
        #expect(feed.published(.keys) == LogIndex(3) && feed.published(.control) == LogIndex(4))
        let listening = listen()
        #expect(listening.bound(.keys) == LogIndex(3) && listening.bound(rooms) == LogIndex(10))
        #expect(feed.statistics.positionCount == 5)
    }
}
