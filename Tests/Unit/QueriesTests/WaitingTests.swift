import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Sync
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"

/// Tests of how `SyncWaiter` schedules, batches and wakes long polls.
@Suite("Long poll scheduling")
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

    @Test("A poll that keeps finding only filtered changes yields the thread")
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
        var viewCount = 0
        var isWriting = false
        world.onMakeView = {
            guard !isWriting, viewCount < 10 else { return }
            isWriting = true
            viewCount += 1
            world.send(room, alice, "noise")
            isWriting = false
        }
        let hasResponded = Atomic<Bool>(false)
        waiter.start(
            SyncRequest(
                requester: user,
                since: since,
                filter: #"{"room":{"rooms":[]}}"#,
                timeout: 30_000
            )
        ) { _ in hasResponded.store(true, ordering: .relaxed) }
        jobs.runAll()
        #expect(viewCount == 10)
        #expect(jobs.run.load(ordering: .relaxed) > 3)
        let responded = hasResponded.load(ordering: .relaxed)
        #expect(!responded)
        #expect(world.feed.statistics.waiters == 1)
    }

    @Test("An overloaded node delivers each to-device message once, without a pass to delete it")
    func overloadedToDevice() throws {
        let world = SyncWorld()
        let device = world.user(alice)
        world.addDevice(device)
        let node = FollowingNode(world)
        let (jobs, timers) = (Jobs(), Jobs())
        let waiter = SyncWaiter(
            service: node.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            hasQueuedRequests: { true },
            schedule: { _, job in
                timers.waiting.withLock { $0.append(job) }
                return {}
            }
        )
        // A background change starts the ticks, which drain the budget.
        _ = try node.service.sync(SyncRequest(requester: device, since: nil, timeout: 0))
        node.feed.notify([alice])
        for _ in 0..<200 { timers.waiting.withLock { $0.popLast() }?() }
        jobs.runAll()
        try #require(node.feed.isOverloaded)
        var since = try world.sync(device).nextBatch
        func poll(sendsMessage: Bool) throws -> (messages: Int?, usedPool: Bool) {
            let body = Mutex<[UInt8]>([])
            waiter.start(SyncRequest(requester: device, since: since, timeout: 30_000)) { result in
                body.withLock { $0 = (try? result.get()) ?? [] }
            }
            let usedPool = jobs.waiting.withLock { !$0.isEmpty }
            if sendsMessage { _ = world.sendToDevice(device, from: alice) }
            node.advance()
            jobs.runAll()
            let response = try JSONDocument(parsing: body.withLock { $0 }).root
            since = response.nextBatch
            return (response.at("to_device", "events").map { Array($0.elements).count }, usedPool)
        }
        for _ in 0..<101 { _ = world.sendToDevice(device, from: alice) }
        #expect(try poll(sendsMessage: false).messages == 100)
        #expect(try poll(sendsMessage: false).messages == 1)
        let last = try poll(sendsMessage: true)
        #expect(last.messages == 1 && !last.usedPool)
    }

    @Test("Costly push rules are not evaluated on the calling thread", arguments: [false, true])
    func costlyRules(isCostly: Bool) throws {
        let world = SyncWorld()
        let (sender, reader) = (world.user(alice), world.user("@bob:t"))
        world.room(room, by: alice)
        world.member(room, reader.userID, "join")
        let rules = (0..<20).map {
            #"{"rule_id":"r\#($0)","pattern":"word\#($0)","actions":[],"enabled":true}"#
        }.joined(separator: ",")
        world.setAccountData(reader.userID, "m.push_rules", #"{"global":{"content":[\#(rules)]}}"#)
        let jobs = Jobs()
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, _ in {} }
        )
        func poll(_ since: String?) throws -> (response: JSONView, usedPool: Bool) {
            let body = Mutex<[UInt8]>([])
            waiter.start(SyncRequest(requester: reader, since: since, timeout: 30_000)) { result in
                body.withLock { $0 = (try? result.get()) ?? [] }
            }
            let usedPool = jobs.waiting.withLock { !$0.isEmpty }
            jobs.runAll()
            return (try JSONDocument(parsing: body.withLock { $0 }).root, usedPool)
        }
        let since = try poll(nil).response.nextBatch
        let senderSince = try world.sync(sender).nextBatch
        world.send(room, alice, String(repeating: "x", count: isCostly ? 20_000 : 20))
        // The sender's sync caches the message, so the reader's sync needs no rows.
        _ = try world.sync(sender, since: senderSince)
        let (response, usedPool) = try poll(since)
        #expect(usedPool == isCostly)
        let unread = response.joined(room)?.at("unread_notifications", "notification_count")
        #expect(unread?.integer == 1)
    }

    @Test("A poll fails with status 503 when a Raft snapshot replaces its account's partition")
    func interrupted() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        let since = try world.sync(user).nextBatch
        let waiter = SyncWaiter(service: world.service, execute: { $0() }, schedule: { _, _ in {} })
        let status = Atomic<Int>(0)
        waiter.start(SyncRequest(requester: user, since: since, timeout: 30_000)) { result in
            if case .failure(let error) = result {
                status.store(Int(error.status), ordering: .relaxed)
            }
        }
        waiter.interruptAll(in: .control)
        #expect(waiter.count == 1)
        waiter.interruptAll(in: world.map.partition(of: alice))
        let received = status.load(ordering: .relaxed)
        #expect(received == 503)
    }

    @Test("One sync per user runs at a time, and cancelled syncs do not run")
    func perUserFairness() {
        let world = SyncWorld()
        let (greedy, other) = (world.user(alice), world.user("@ben:example.org"))
        let jobs = Jobs()
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, _ in {} }
        )
        // A node's first sync also loads the restarts of its partitions.
        waiter.start(SyncRequest(requester: world.user("@eve:example.org"), timeout: 0)) { _ in }
        jobs.runAll()
        let viewCount = Atomic<Int>(0)
        world.onMakeView = { viewCount.add(1, ordering: .relaxed) }
        let tickets = (0..<20).map { _ in
            waiter.start(SyncRequest(requester: greedy, timeout: 0)) { _ in }
        }
        let hasResponded = Atomic<Bool>(false)
        waiter.start(SyncRequest(requester: other, timeout: 0)) { _ in
            hasResponded.store(true, ordering: .relaxed)
        }
        let queued = jobs.waiting.withLock { $0.count }
        #expect(queued == 2)
        for ticket in tickets { waiter.cancel(ticket) }
        jobs.runAll()
        let responded = hasResponded.load(ordering: .relaxed)
        #expect(responded)
        // Only one user's sync creates views: for the account's rooms and for the sync itself.
        let count = viewCount.load(ordering: .relaxed)
        #expect(count <= 3)
    }

    @Test(
        "Clients that poll again in a busy room are delayed together and receive the batched events"
    )
    func batching() throws {
        let world = SyncWorld()
        let users = [world.user(alice), world.user("@bob:t")]
        world.room(room, by: alice)
        world.member(room, "@bob:t", "join")
        let (jobs, timers) = (Jobs(), Jobs())
        let waiter = SyncWaiter(
            service: world.service,
            limits: SyncWaiter.Limits(pauseMilliseconds: 5_000),
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, job in
                timers.waiting.withLock { $0.append(job) }
                return {}
            }
        )
        let responses = Mutex<[JSONView]>([])
        func poll(_ since: [String]) {
            for (user, since) in zip(users, since) {
                waiter.start(SyncRequest(requester: user, since: since, timeout: 30_000)) {
                    result in
                    let response = try! JSONDocument(parsing: result.get()).root
                    responses.withLock { $0.append(response) }
                }
            }
            jobs.runAll()
        }
        func bodies(_ responses: some Sequence<JSONView>) -> [[String]] {
            responses.map { $0.joined(room)?.at("timeline", "events").bodies ?? [] }
        }
        let start = try users.map { try world.sync($0).nextBatch }
        world.send(room, alice, "zero")
        poll(start)
        let since = responses.withLock { $0.map(\.nextBatch) }
        responses.withLock { $0 = [] }
        world.send(room, alice, "one")
        poll(since)
        // A single response causes no pause.
        let first = responses.withLock { $0 }
        #expect(bodies(first) == [["one"], ["one"]])
        world.send(room, alice, "two")
        poll(first.map(\.nextBatch))
        world.send(room, alice, "three")
        let responseCount = responses.withLock { $0.count }
        #expect(responseCount == 2)
        let set = timers.waiting.withLock { $0.count }
        #expect(set == 1)
        timers.runAll()
        jobs.runAll()
        let second = responses.withLock { $0.dropFirst(2) }
        #expect(bodies(second) == [["two", "three"], ["two", "three"]])
    }

    @Test("A caught-up client waits until its timeout without reading the store")
    func caughtUp() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let (jobs, timers) = (Jobs(), Jobs())
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, job in
                timers.waiting.withLock { $0.append(job) }
                return {}
            }
        )
        let responses = Mutex<[JSONView]>([])
        func poll(_ since: String?, _ filter: String? = nil) {
            let request = SyncRequest(
                requester: user,
                since: since,
                filter: filter,
                timeout: 30_000
            )
            waiter.start(request) { result in
                let response = try! JSONDocument(parsing: result.get()).root
                responses.withLock { $0.append(response) }
            }
            jobs.runAll()
        }
        poll(nil)
        let next = responses.withLock { $0[0].nextBatch }
        let viewCount = Atomic<Int>(0)
        world.onMakeView = { viewCount.add(1, ordering: .relaxed) }
        func takeViewCount() -> Int { viewCount.exchange(0, ordering: .relaxed) }
        poll(next)
        var count = takeViewCount()
        #expect(count == 0)
        #expect(world.feed.statistics.waiters == 1)
        timers.runAll()
        let tokens = responses.withLock { $0.map(\.nextBatch) }
        #expect(tokens == [next, next])
        #expect(world.feed.statistics.waiters == 0)
        // A different filter may produce more data, and a new message does.
        poll(next, #"{"room":{"timeline":{"limit":1}}}"#)
        count = takeViewCount()
        #expect(count == 1)
        world.send(room, alice, "news")
        poll(next)
        count = takeViewCount()
        // One pass tries the caches, which are incomplete, and one reads the state store.
        #expect(count == 2)
        let last = responses.withLock { $0.last! }
        #expect(last.joined(room)?.at("timeline", "events").bodies == ["news"])
    }

    @Test("A caught-up sliding sync waits without reading the store if its request is unchanged")
    func caughtUpSliding() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let (jobs, timers) = (Jobs(), Jobs())
        let waiter = SyncWaiter(
            service: world.service,
            execute: { job in jobs.waiting.withLock { $0.append(job) } },
            schedule: { _, job in
                timers.waiting.withLock { $0.append(job) }
                return {}
            }
        )
        func request(_ position: String?, limit: Int = 1) throws -> SyncRequest {
            let body = #"""
                {"lists":{"all":{"ranges":[[0,9]],"timeline_limit":\#(limit)}},
                 "extensions":{"e2ee":{"enabled":true},"receipts":{"enabled":true},
                               "to_device":{"enabled":true},"typing":{"enabled":true}}}
                """#
            let parameters = try SlidingSyncParameters(
                parsing: JSONDocument(parsing: Array(body.utf8)).root
            )
            return SyncRequest(
                requester: user,
                position: position,
                timeout: 30_000,
                SlidingRequest(parameters)
            )
        }
        let response = Mutex<[UInt8]>([])
        func poll(_ request: SyncRequest) -> [UInt8] {
            waiter.start(request) { result in response.withLock { $0 = try! result.get() } }
            jobs.runAll()
            return response.withLock { $0 }
        }
        let position = try JSONDocument(parsing: poll(request(nil))).root["pos"]?.string
        let viewCount = Atomic<Int>(0)
        world.onMakeView = { viewCount.add(1, ordering: .relaxed) }
        func takeViewCount() -> Int { viewCount.exchange(0, ordering: .relaxed) }
        _ = try poll(request(position))
        var count = takeViewCount()
        #expect(count == 0)
        #expect(world.feed.statistics.waiters == 1)
        timers.runAll()
        // The response is byte for byte the one that a sync pass would have produced.
        let idle = response.withLock { String(decoding: $0, as: UTF8.self) }
        let computed = String(decoding: try world.service.sync(request(position)), as: UTF8.self)
        #expect(idle == computed)
        _ = takeViewCount()
        // A larger timeline limit may produce more data.
        _ = try poll(request(position, limit: 2))
        count = takeViewCount()
        #expect(count == 1)
        world.send(room, alice, "news")
        let received = try JSONDocument(parsing: poll(request(position))).root
        #expect(received.at("rooms", room, "timeline").bodies == ["news"])
    }

    @Test(
        "A sync whose updates are already cached for other users responds without scheduling a job"
    )
    func cachedUpdates() throws {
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
        /// Returns the message bodies that a user receives and the number of jobs that the sync
        /// needed.
        func poll(_ number: Int) -> (bodies: [String], jobs: Int) {
            let received = Mutex<JSONView?>(nil)
            let request = SyncRequest(
                requester: users[number],
                since: since[number],
                timeout: 30_000
            )
            waiter.start(request) { result in
                let response = try! JSONDocument(parsing: result.get()).root
                received.withLock { $0 = response }
            }
            let before = jobs.run.load(ordering: .relaxed)
            jobs.runAll()
            let response = received.withLock { $0 }
            since[number] = response?.nextBatch
            let bodies = response?.joined(room)?.at("timeline", "events").bodies
            return (bodies ?? [], jobs.run.load(ordering: .relaxed) - before)
        }
        for number in 0..<2 { _ = poll(number) }
        for text in ["one", "two"] {
            world.send(room, alice, text)
            for number in 0..<2 {
                let (bodies, jobs) = poll(number)
                #expect(bodies == [text])
                // The first user's sync caches the event. The second user's membership has been
                // cached since the initial sync.
                #expect(jobs == (number == 1 ? 0 : 1))
            }
        }
    }

    @Test("A newly stored filter is found on a node that has not yet applied it")
    func newFilter() throws {
        let world = SyncWorld()
        let user = world.user(alice)
        let node = FollowingNode(world, isSingleNode: false)
        node.advance()
        world.storeFilter(alice, "new", "{}")
        #expect(try node.sync(user, filter: "new").view != nil)
        let unknown = node.sync(user, filter: "none")
        #expect(throws: MatrixError.self) { _ = try unknown.view }
    }
}
