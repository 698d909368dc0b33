import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Synchronization
import TestLiterals
import Testing

/// A change feed whose timers and background jobs run only when the test requests it.
private final class Fixture: Sendable {
    let feed: ChangeFeed
    let hasQueuedRequests = Mutex(false)
    private let partition = PartitionID(1)
    private let timers = Mutex<[ChangeFeed.Wake]>([])
    private let jobs = Mutex<[ChangeFeed.Wake]>([])
    private let wakes = Mutex<[(room: RoomID, cause: FeedWakeCause)]>([])

    /// - Parameter wakesPerSecond: Zero for a node that is always busy.
    init(wakesPerSecond: Int = 100) {
        let policy = BackgroundPolicy(wakesPerSecond: wakesPerSecond)
        feed = ChangeFeed(background: policy) { for wake in $0 { wake() } }
        feed.publish([], partition: partition, applied: .zero)
        feed.startBackground(
            schedule: { [unowned self] _, job in timers.withLock { $0.append(job) } },
            execute: { [unowned self] job in jobs.withLock { $0.append(job) } },
            hasQueuedRequests: { [unowned self] in hasQueuedRequests.withLock { $0 } }
        )
    }

    var causes: [FeedWakeCause] { wakes.withLock { $0.map(\.cause) } }
    var rooms: [RoomID] { wakes.withLock { $0.map(\.room) } }
    var hasTimer: Bool { timers.withLock { !$0.isEmpty } }

    func member(_ number: Int, of room: RoomID = room) -> UserID {
        UserID(trusted: "@u\(number)\(room.raw.dropFirst())")
    }

    func listen(_ number: Int = 0, in room: RoomID = room) -> FeedListenResult {
        let listening = feed.listen(userID: member(number, of: room), account: partition, now: 0)
        feed.follow(listening.subscription, rooms: [room])
        return listening
    }

    func wait(
        _ listening: FeedListenResult,
        in room: RoomID = room,
        scope: FeedScope = .all,
        isOpen: Bool = true
    ) -> FeedWaiter? {
        feed.wait(
            listening.subscription,
            after: listening.serial,
            scope: scope,
            openRooms: isOpen ? [room] : [],
            now: 0
        ) {
            [unowned self] cause in
            wakes.withLock { $0.append((room, cause)) }
        }
    }

    func wait(members: Int, in room: RoomID = room) {
        for number in 0..<members { #expect(wait(listen(number, in: room), in: room) != nil) }
    }

    func perform(_ action: BackgroundQueueTests.Action, in room: RoomID = room) {
        let index = feed.published(partition)!.next
        func publish(_ change: Change) {
            feed.publish([change], partition: partition, applied: index)
        }
        switch action {
        case .message: publish(.room(roomID: room, position: StreamPosition(index, 0)))
        case .receipt: publish(.receipts(roomID: room, index: index, readers: ["@other:t"]))
        case .ownReceipt: publish(.receipts(roomID: room, index: index, readers: [member(0)]))
        case .join: publish(.recipients(roomID: room, index: index))
        case .newDevice: publish(.deviceLists(roomID: room, index: index))
        case .toDevice: publish(.user(userID: member(0), .deviceCounts))
        case .typingStart: feed.setTyping(roomID: room, userID: "@other:t", until: 1, now: 0)
        case .typingEnd: feed.setTyping(roomID: room, userID: "@other:t", until: nil, now: 0)
        case .presence: feed.notify([member(0, of: room)])
        }
    }

    @discardableResult
    func runJob() -> Bool { jobs.withLock { $0.popLast() }?() != nil }

    func advance(milliseconds: Int) {
        while runJob() {}
        for _ in 0..<milliseconds / 100 {
            timers.withLock { $0.popLast() }?()
            while runJob() {}
        }
    }
}

private let room: RoomID = "!r:t"
private let small: RoomID = "!small:t"

/// Tests of the order, delays and budget of wake-ups for typing, receipts and presence.
@Suite("Background wake-ups")
struct BackgroundQueueTests {
    enum Action {
        case message, receipt, ownReceipt, typingStart, typingEnd, presence, join, newDevice,
            toDevice
    }

    private static let delays: [(Action, Int, Int, Int)] = [
        (.typingStart, 20, 0, 0), (.typingStart, 21, 0, 2_000),
        (.typingEnd, 20, 300, 300), (.typingEnd, 21, 2_000, 2_000),
        (.receipt, 2, 0, 0), (.receipt, 20, 1_200, 1_200), (.receipt, 21, 2_000, 10_000),
        (.presence, 1, 0, 30_000),
    ]

    @Test("A change wakes an open room after the documented delay", arguments: delays)
    func delay(action: Action, members: Int, idle: Int, busy: Int) {
        for (fixture, delay) in [(Fixture(), idle), (Fixture(wakesPerSecond: 0), busy)] {
            if action == .typingEnd { fixture.perform(.typingStart) }
            fixture.wait(members: members)
            fixture.perform(action)
            if delay > 0 { fixture.advance(milliseconds: delay - 100) }
            #expect(fixture.causes.isEmpty)
            fixture.advance(milliseconds: min(delay, 100))
            #expect(fixture.causes == Array(repeating: .background, count: members))
        }
    }

    private static let narrowestScopes: [(Action, FeedScope)] = [
        (.join, .account), (.newDevice, .account), (.toDevice, .account), (.message, .rooms),
        (.receipt, .rooms), (.ownReceipt, .rooms), (.typingStart, .rooms), (.presence, .all),
    ]

    @Test("A change ends only the waits whose scope includes it", arguments: narrowestScopes)
    func scopes(action: Action, narrowest: FeedScope) throws {
        for scope in [FeedScope.account, .rooms, .all] {
            let (fixture, isIncluded) = (Fixture(), narrowest <= scope)
            let listening = fixture.listen()
            let waiter = try #require(fixture.wait(listening, scope: scope))
            fixture.perform(action)
            fixture.advance(milliseconds: 60_000)
            #expect(fixture.causes.count == (isIncluded ? 1 : 0))
            #expect(fixture.feed.wakeIfChanged(waiter) == isIncluded)
            #expect((fixture.wait(listening, scope: scope) == nil) == isIncluded)
        }
    }

    @Test("A message overtakes queued typing, which then wakes no member who has read it")
    func overtaking() {
        let fixture = Fixture()
        fixture.wait(members: 50)
        fixture.perform(.typingStart)
        fixture.runJob()
        fixture.perform(.message)
        #expect(fixture.causes.count { $0 == .urgent } == 34)
        fixture.wait(members: 50)
        fixture.advance(milliseconds: 30_000)
        #expect(fixture.causes.count == 50)
        #expect(fixture.feed.statistics.backgroundChanges == 0 && !fixture.hasTimer)
    }

    @Test("Typing in a small room overtakes typing in a large room")
    func smallRoomFirst() {
        let fixture = Fixture()
        fixture.wait(members: 200)
        fixture.wait(members: 3, in: small)
        fixture.perform(.typingStart)
        fixture.perform(.typingStart, in: small)
        fixture.runJob()
        #expect(fixture.rooms.prefix(4) == [small, small, small, room])
    }

    @Test("An overloaded node postpones a large room's changes", arguments: [true, false])
    func overload(recovers: Bool) {
        let fixture = Fixture(wakesPerSecond: 0)
        fixture.hasQueuedRequests.withLock { $0 = true }
        fixture.wait(members: 50)
        fixture.wait(members: 3, in: small)
        fixture.perform(.typingStart)
        fixture.advance(milliseconds: 40_000)
        fixture.perform(.typingStart, in: small)
        fixture.advance(milliseconds: 0)
        #expect(fixture.rooms == [small, small, small])
        fixture.hasQueuedRequests.withLock { $0 = !recovers }
        fixture.advance(milliseconds: recovers ? 2_000 : 20_000)
        #expect(fixture.causes.count == 53)
    }

    @Test("One tick neither starts an overload on an idle node nor ends a long overload")
    func hysteresis() {
        let fixture = Fixture()
        fixture.wait(members: 50)
        fixture.perform(.receipt)
        for isCongested in [true, false] {
            fixture.hasQueuedRequests.withLock { $0 = isCongested }
            fixture.advance(milliseconds: 100)
            #expect(fixture.feed.isOverloaded != isCongested)
            fixture.advance(milliseconds: 15_000)
            #expect(fixture.feed.isOverloaded == isCongested)
        }
        #expect(!fixture.hasTimer)
    }

    @Test("A receipt wakes its own reader at once on a busy node")
    func ownReceipt() {
        let fixture = Fixture(wakesPerSecond: 0)
        fixture.wait(members: 30)
        fixture.perform(.ownReceipt)
        #expect(fixture.causes == [.urgent])
    }

    @Test("A large room is paced by the budget, but a small room is not")
    func budget() {
        let fixture = Fixture(wakesPerSecond: 10)
        fixture.wait(members: 200)
        fixture.wait(members: 5, in: small)
        fixture.perform(.receipt)
        fixture.advance(milliseconds: 2_000)
        #expect(fixture.causes.count == 100)
        fixture.advance(milliseconds: 1_000)
        #expect(fixture.causes.count == 110)
        fixture.perform(.receipt, in: small)
        fixture.advance(milliseconds: 1_200)
        #expect(fixture.rooms.count { $0 == small } == 5)
    }

    @Test("An overloaded node does not postpone the receipts of a small room")
    func overloadedReceipts() {
        let fixture = Fixture(wakesPerSecond: 0)
        fixture.hasQueuedRequests.withLock { $0 = true }
        fixture.wait(members: 20)
        fixture.perform(.receipt)
        fixture.advance(milliseconds: 1_200)
        #expect(fixture.feed.isOverloaded && fixture.causes.count == 20)
    }

    @Test(
        "A large room's change ends only the waits that have the room open",
        arguments: [Action.receipt, .typingStart]
    )
    func closedRoom(action: Action) throws {
        let fixture = Fixture()
        let before = fixture.listen()
        fixture.feed.recordMembers(21, of: room, in: PartitionID(1), asOf: .zero)
        let closed = try #require(fixture.wait(before, isOpen: false))
        #expect(fixture.wait(before) != nil)
        fixture.perform(action)
        fixture.advance(milliseconds: 60_000)
        #expect(fixture.causes == [.background])
        #expect(fixture.wait(before) == nil && fixture.wait(before, isOpen: false) != nil)
        #expect(fixture.feed.wakeIfChanged(closed))
    }

    @Test(
        "A number of members from before a member event or a snapshot does not count",
        arguments: [false, true]
    )
    func obsoleteMembers(isReplaced: Bool) {
        let (fixture, partition) = (Fixture(), PartitionID(1))
        _ = fixture.listen()
        fixture.feed.recordMembers(21, of: room, in: partition, asOf: .zero)
        if isReplaced {
            fixture.feed.publish(
                [.partitionReplaced(partition)],
                partition: partition,
                applied: LogIndex(5)
            )
        } else {
            fixture.perform(.join)
        }
        fixture.feed.recordMembers(21, of: room, in: partition, asOf: .zero)
        #expect(fixture.wait(fixture.listen(), isOpen: false) != nil)
        fixture.perform(.typingStart)
        fixture.advance(milliseconds: 0)
        #expect(fixture.causes == [.background])
    }

    @Test("A request that missed a change waits while the change is queued, but not afterwards")
    func betweenPolls() {
        let fixture = Fixture(wakesPerSecond: 0)
        let before = fixture.listen()
        fixture.perform(.presence)
        #expect(fixture.wait(before) != nil)
        // The user's other device has read the change.
        #expect(fixture.wait(fixture.listen()) != nil)
        fixture.advance(milliseconds: 30_000)
        #expect(fixture.causes == [.background])
        #expect(fixture.wait(before) == nil)
    }

    @Test(
        "A timeout wakes only a waiter with a queued change",
        arguments: [Action.receipt, .typingStart, .presence]
    )
    func timeout(action: Action) throws {
        let fixture = Fixture()
        let waiter = try #require(fixture.wait(fixture.listen()))
        fixture.perform(action, in: small)
        #expect(!fixture.feed.wakeIfChanged(waiter))
        fixture.perform(action)
        #expect(fixture.feed.wakeIfChanged(waiter))
        fixture.advance(milliseconds: 0)
        #expect(fixture.causes == [.timeout])
    }
}
