import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Synchronization
import TestLiterals
import Testing

private let hall: RoomID = "!hall:t"
private let chat: RoomID = "!chat:t"
private let team: RoomID = "!team:t"

/// A change feed with one thread. All 1,000 users wait in the hall, the last 300 also in the team's
/// room, and the last user also in a direct chat.
private final class Fixture: Sendable {
    private final class Jobs: Sendable { let queued = Mutex<[ChangeFeed.Wake]>([]) }

    let feed: ChangeFeed
    private let partition = PartitionID(1)
    private let jobs = Jobs()
    private let wakes = Mutex<[Int]>([])

    init() {
        feed = ChangeFeed { [jobs] batch in jobs.queued.withLock { $0 += batch } }
        feed.publish([], partition: partition, applied: .zero)
        for user in 0..<1_000 {
            let rooms = [hall] + (user >= 700 ? [team] : []) + (user == 999 ? [chat] : [])
            feed.follow(listen(user).subscription, rooms: rooms)
            wait(user)
        }
    }

    var woken: [Int] { wakes.withLock { $0 } }

    func listen(_ user: Int) -> FeedListenResult {
        feed.listen(userID: UserID(trusted: "@u\(user):t"), account: partition, now: 0)
    }

    @discardableResult
    func wait(_ user: Int, from earlier: FeedListenResult? = nil) -> FeedWaiter? {
        let listening = earlier ?? listen(user)
        return feed.wait(listening.subscription, after: listening.serial, now: 0) {
            [unowned self] _ in
            wakes.withLock { $0.append(user) }
        }
    }

    func send(in room: RoomID, after changes: [Change] = []) {
        let index = feed.published(partition)!.next
        let event = Change.room(roomID: room, position: StreamPosition(index, 0))
        feed.publish(changes + [event], partition: partition, applied: index)
    }

    func run(jobs count: Int = .max) {
        for _ in 0..<count {
            guard let job = jobs.queued.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) else {
                return
            }
            job()
        }
    }
}

/// Tests of the wake-ups for a message in a room with many subscribers.
@Suite("Bursts of wake-ups")
struct BurstTests {
    @Test("A direct message overtakes a burst, even for the user whom the burst reaches last")
    func overtaking() {
        let fixture = Fixture()
        fixture.send(in: hall)
        fixture.send(in: chat)
        fixture.run()
        #expect(fixture.woken.firstIndex(of: 999) == 32)
        #expect(fixture.woken.sorted() == Array(0..<1_000))
        #expect(fixture.feed.statistics.bursts == 0)
    }

    @Test("The bursts of two rooms take turns, however many messages one of them has")
    func turns() {
        let fixture = Fixture()
        for _ in 0..<50 { fixture.send(in: hall) }
        fixture.send(in: team)
        #expect(fixture.feed.statistics.bursts == 2)
        fixture.run(jobs: 38)
        #expect(fixture.woken.count { $0 >= 700 } == 300)
    }

    @Test(
        "A message during a burst wakes the users who were served before it",
        arguments: [false, true]
    )
    func secondRound(isLeaving: Bool) {
        let fixture = Fixture()
        fixture.send(in: hall)
        fixture.run(jobs: 1)
        fixture.wait(0)
        fixture.send(in: hall)
        if isLeaving {
            fixture.send(
                in: hall,
                after: [.membership(userID: "@u0:t", roomID: hall, membership: "leave")]
            )
        }
        fixture.run()
        #expect(fixture.woken.sorted() == [0] + Array(0..<1_000))
    }

    @Test(
        "A request that missed the message is woken by the burst or by its timeout, or cannot wait"
    )
    func betweenPolls() throws {
        let fixture = Fixture()
        let before = fixture.listen(500)
        fixture.send(in: hall)
        #expect(fixture.feed.wakeIfChanged(try #require(fixture.wait(500, from: before))))
        #expect(fixture.wait(500, from: before) != nil)
        fixture.run()
        #expect(fixture.woken.count { $0 == 500 } == 3)
        #expect(fixture.wait(500, from: before) == nil)
    }
}
