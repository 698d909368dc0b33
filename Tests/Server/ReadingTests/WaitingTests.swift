import ChangeFeeds
import Homeserver
import MatrixModel
import Reading
import Sync
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"

@Suite("Waiting")
struct WaitingTests {
    private final class Jobs: Sendable {
        let waiting = Mutex<[@Sendable () -> Void]>([])
        let run = Atomic<Int>(0)

        func runAll() {
            while let job = waiting.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) {
                run.add(1, ordering: .relaxed)
                job()
            }
        }
    }

    @Test("A poll that always finds something it does not want lets others have the thread")
    func busyRoom() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let since = try world.sync(user).nextBatch
        let jobs = Jobs()
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, _ in {} }
        )
        var looks = 0
        var isWriting = false
        world.lookBegins = {
            guard !isWriting, looks < 10 else { return }
            isWriting = true
            looks += 1
            world.send(room, alice, "noise")
            isWriting = false
        }
        let isAnswered = Atomic<Bool>(false)
        waiter.start(
            SyncRequest(
                requester: user,
                since: since,
                filter: #"{"room":{"rooms":[]}}"#,
                timeout: 30_000
            )
        ) { _ in isAnswered.store(true, ordering: .relaxed) }
        jobs.runAll()
        #expect(looks == 10)
        #expect(jobs.run.load(ordering: .relaxed) > 3)
        let wasAnswered = isAnswered.load(ordering: .relaxed)
        #expect(!wasAnswered)
        #expect(world.feed.statistics.waiters == 1)
    }

    @Test("Of each person one sync is read at a time, and none whose client has gone")
    func turns() {
        let world = SyncWorld()
        let (greedy, other) = (world.user(alice), world.user("@ben:example.org"))
        let jobs = Jobs()
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, _ in {} }
        )
        let looks = Atomic<Int>(0)
        world.lookBegins = { looks.add(1, ordering: .relaxed) }
        let tickets = (0..<20).map { _ in
            waiter.start(SyncRequest(requester: greedy, timeout: 0)) { _ in }
        }
        let isAnswered = Atomic<Bool>(false)
        waiter.start(SyncRequest(requester: other, timeout: 0)) { _ in
            isAnswered.store(true, ordering: .relaxed)
        }
        let queued = jobs.waiting.withLock { $0.count }
        #expect(queued == 2)
        for ticket in tickets { waiter.cancel(ticket) }
        jobs.runAll()
        let wasAnswered = isAnswered.load(ordering: .relaxed)
        #expect(wasAnswered)
        // The account's rooms, and the sync itself: of one person only.
        let count = looks.load(ordering: .relaxed)
        #expect(count <= 3)
    }

    @Test("Who comes back in a busy room hears what came meanwhile, together with others")
    func gathering() throws {
        let world = SyncWorld()
        let users = [world.user(alice), world.user("@bob:t")]
        world.room(room, by: alice)
        world.member(room, "@bob:t", "join")
        let (jobs, alarms) = (Jobs(), Jobs())
        let waiter = SyncWaiter(
            service: world.service,
            limits: SyncWaiter.Limits(pauseMilliseconds: 10),
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, job in
                alarms.waiting.withLock { $0.append(job) }
                return {}
            }
        )
        let answers = Mutex<[JSONView]>([])
        func poll(_ since: [String]) {
            for (user, since) in zip(users, since) {
                waiter.start(SyncRequest(requester: user, since: since, timeout: 30_000)) {
                    result in
                    let answer = try! JSONDocument(parsing: result.get()).root
                    answers.withLock { $0.append(answer) }
                }
            }
            jobs.runAll()
        }
        func bodies(_ answers: some Sequence<JSONView>) -> [[String]] {
            answers.map { $0.joined(room)?.at("timeline", "events").bodies ?? [] }
        }
        let since = try users.map { try world.sync($0).nextBatch }
        world.send(room, alice, "one")
        poll(since)
        // Who was away is told at once.
        let first = answers.withLock { $0 }
        #expect(bodies(first) == [["one"], ["one"]])
        world.send(room, alice, "two")
        poll(first.map(\.nextBatch))
        world.send(room, alice, "three")
        let answered = answers.withLock { $0.count }
        #expect(answered == 2)
        let set = alarms.waiting.withLock { $0.count }
        #expect(set == 1)
        alarms.runAll()
        jobs.runAll()
        let second = answers.withLock { $0.dropFirst(2) }
        #expect(bodies(second) == [["two", "three"], ["two", "three"]])
    }

    @Test("Who comes back from where they were left waits without a look, until time is up")
    func resting() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let (jobs, alarms) = (Jobs(), Jobs())
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, job in
                alarms.waiting.withLock { $0.append(job) }
                return {}
            }
        )
        let answers = Mutex<[JSONView]>([])
        func poll(_ since: String?, _ filter: String? = nil) {
            let request = SyncRequest(
                requester: user,
                since: since,
                filter: filter,
                timeout: 30_000
            )
            waiter.start(request) { result in
                let answer = try! JSONDocument(parsing: result.get()).root
                answers.withLock { $0.append(answer) }
            }
            jobs.runAll()
        }
        poll(nil)
        let next = answers.withLock { $0[0].nextBatch }
        let looks = Atomic<Int>(0)
        world.lookBegins = { looks.add(1, ordering: .relaxed) }
        func countLooks() -> Int { looks.exchange(0, ordering: .relaxed) }
        poll(next)
        var count = countLooks()
        #expect(count == 0)
        #expect(world.feed.statistics.waiters == 1)
        alarms.runAll()
        let tokens = answers.withLock { $0.map(\.nextBatch) }
        #expect(tokens == [next, next])
        #expect(world.feed.statistics.waiters == 0)
        // With another filter there may be more to tell, and after a message there is.
        poll(next, #"{"room":{"timeline":{"limit":1}}}"#)
        count = countLooks()
        #expect(count == 1)
        world.send(room, alice, "news")
        poll(next)
        count = countLooks()
        // One at what is in memory, which is not all, and one at the rows.
        #expect(count == 2)
        let last = answers.withLock { $0.last! }
        #expect(last.joined(room)?.at("timeline", "events").bodies == ["news"])
    }

    @Test("Who slides waits without a look as well, as long as they ask for the same")
    func restingSlides() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let (jobs, alarms) = (Jobs(), Jobs())
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, job in
                alarms.waiting.withLock { $0.append(job) }
                return {}
            }
        )
        func request(_ position: String?, limit: Int = 1) throws -> SyncRequest {
            let body = #"""
                {"lists":{"all":{"ranges":[[0,9]],"timeline_limit":\#(limit)}},
                 "extensions":{"e2ee":{"enabled":true},"receipts":{"enabled":true},
                               "to_device":{"enabled":true},"typing":{"enabled":true}}}
                """#
            let wishes = try SlidingWishes(parsing: JSONDocument(parsing: Array(body.utf8)).root)
            return SyncRequest(
                requester: user,
                position: position,
                timeout: 30_000,
                SlidingRequest(wishes)
            )
        }
        let answer = Mutex<[UInt8]>([])
        func poll(_ request: SyncRequest) -> [UInt8] {
            waiter.start(request) { result in answer.withLock { $0 = try! result.get() } }
            jobs.runAll()
            return answer.withLock { $0 }
        }
        let position = try JSONDocument(parsing: poll(request(nil))).root["pos"]?.string
        let looks = Atomic<Int>(0)
        world.lookBegins = { looks.add(1, ordering: .relaxed) }
        func countLooks() -> Int { looks.exchange(0, ordering: .relaxed) }
        _ = try poll(request(position))
        var count = countLooks()
        #expect(count == 0)
        #expect(world.feed.statistics.waiters == 1)
        alarms.runAll()
        // Word for word what a look would have said.
        let idle = answer.withLock { String(decoding: $0, as: UTF8.self) }
        let looked = String(decoding: try world.service.sync(request(position)), as: UTF8.self)
        #expect(idle == looked)
        _ = countLooks()
        // Who wants more of each room may have more to hear.
        _ = try poll(request(position, limit: 2))
        count = countLooks()
        #expect(count == 1)
        world.send(room, alice, "news")
        let told = try JSONDocument(parsing: poll(request(position))).root
        #expect(told.at("rooms", room, "timeline").bodies == ["news"])
    }

    @Test("Who comes back to news that others were told of already hears it on the spot")
    func glancing() throws {
        let world = SyncWorld()
        let users = [world.user(alice), world.user("@bob:t")]
        world.room(room, by: alice)
        world.member(room, "@bob:t", "join")
        let jobs = Jobs()
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, _ in {} }
        )
        var since: [String?] = [nil, nil]
        /// What a user is told, and how many jobs it took.
        func poll(_ number: Int) -> (bodies: [String], jobs: Int) {
            let told = Mutex<JSONView?>(nil)
            let request = SyncRequest(
                requester: users[number],
                since: since[number],
                timeout: 30_000
            )
            waiter.start(request) { result in
                let answer = try! JSONDocument(parsing: result.get()).root
                told.withLock { $0 = answer }
            }
            let before = jobs.run.load(ordering: .relaxed)
            jobs.runAll()
            let answer = told.withLock { $0 }
            since[number] = answer?.nextBatch
            let bodies = answer?.joined(room)?.at("timeline", "events").bodies
            return (bodies ?? [], jobs.run.load(ordering: .relaxed) - before)
        }
        for number in 0..<2 { _ = poll(number) }
        for text in ["one", "two"] {
            world.send(room, alice, text)
            for number in 0..<2 {
                let (bodies, jobs) = poll(number)
                #expect(bodies == [text])
                // The first reads it for the other, who is known to be in since the message before.
                #expect(jobs == (text == "two" && number == 1 ? 0 : 1))
            }
        }
    }

    @Test("A filter that was stored a moment ago is found at a node that had not heard of it")
    func newFilter() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        let node = FollowingNode(world, isAlone: false)
        node.advance()
        world.storeFilter(alice, "new", "{}")
        #expect(try node.sync(user, filter: "new").view != nil)
        let unknown = node.sync(user, filter: "none")
        #expect(throws: MatrixError.self) { _ = try unknown.view }
    }
}
