import Accounts
import ChangeFeeds
import Configuration
import GatewayCore
import GatewayTestSupport
import HTTPService
import Homeserver
import KeyValue
import MatrixModel
import MultiRaft
import Primitives
import Projections
import PushDelivery
import Queries
import Synchronization
import Testing

/// Tests of what the push service keeps in memory instead of reading or committing it.
@Suite("The cost and the caches of push", .timeLimit(.minutes(2)))
struct PushCacheTests {
    private static let publicRoom = #"{"preset":"public_chat"}"#

    private func run(_ body: (TestServer, PushGateway) async throws -> Void) async throws {
        let gateway = try await PushGateway()
        let result: Result<Void, any Error>
        do {
            try await TestServer.run {
                $0.allowsPrivatePushGateways = true
                $0.policies.server.secondFactorFor = .noUsers
            } _: {
                try await body($0, gateway)
            }
            result = .success(())
        } catch { result = .failure(error) }
        await gateway.stop()
        try result.get()
    }

    @Test("A notification costs at most one read and a tenth of a log entry")
    func cost() async throws {
        try await run { server, gateway in
            let (users, phones, messages) = (4, 8, 5)
            let sender = try await server.user("sender")
            let room = try await sender.createRoom(Self.publicRoom)
            for number in 0..<users {
                let user = try await server.user("user\(number)")
                try await user.post("/join/\(room)")
                // Ordinary rules of a user's own must cost no more than the default rules.
                try await user.put("/pushrules/global/room/!muted:t", #"{"actions":[]}"#)
                for phone in 0..<phones {
                    try await user.post("/pushers/set", gateway.pusher(key: "\(number) \(phone)"))
                }
            }
            try await server.settle()
            var settings = PushService.Settings()
            settings.commitIntervalSeconds = .max
            let reads = ReadCount()
            let pushing = server.pushing(settings, reading: reads.service(of: server))
            func notifyAll(_ transaction: Int) async throws {
                try await sender.put(
                    "/rooms/\(room)/send/m.room.encrypted/\(transaction)",
                    #"{"algorithm":"m.megolm.v1.aes-sha2","ciphertext":"AwgA"}"#
                )
                for _ in 0..<users * phones {
                    #expect(await gateway.next()["counts"]?["unread"] == 1)
                }
            }
            func entries() -> UInt64 { server.positions().values.reduce(0) { $0 + $1.raw } }
            // The first notification loads the state. The service may handle its event only later.
            for transaction in 0..<2 { try await notifyAll(transaction) }
            let before = (reads: reads.count, entries: entries())
            for transaction in 2..<2 + messages { try await notifyAll(transaction) }
            pushing.stop()
            let notifications = users * phones * messages
            #expect(reads.count - before.reads <= notifications)
            #expect((messages + 1...notifications / 10).contains(Int(entries() - before.entries)))
        }
    }

    @Test("Queued notifications and badge counts match the store", arguments: [1, 2] as [UInt64])
    func randomChanges(seed: UInt64) async throws {
        try await run { server, gateway in
            var random = SeededGenerator(seed: seed)
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let carl = try await server.user("carl")
            var rooms: [String] = []
            for _ in 0..<4 {
                let room = try await bob.createRoom(Self.publicRoom)
                for user in [alice, carl] { try await user.post("/join/\(room)") }
                rooms.append(room)
            }
            try await alice.post("/pushers/set", gateway.pusher())
            try await server.settle()
            let pushing = server.pushing()
            defer { pushing.stop() }
            var senders = [bob, carl]
            var history: [String: [String]] = [:]
            var absent: Set<String> = []
            for round in 0..<12 {
                // The pusher waits for this response while the changes happen.
                gateway.holdNextResponse()
                let first = try await bob.say("x", in: rooms[0], transaction: "first\(round)")
                try #require(await gateway.next()["event_id"]?.string == first)
                if round == 8 { try await erase(senders.removeLast(), "carl") }
                var sent: Set<String> = []
                for step in 0..<6 {
                    let (room, id) = (
                        rooms[Int.random(in: 1...3, using: &random)], "\(round).\(step)"
                    )
                    let event = history[room]?.suffix(2).randomElement(using: &random)
                    switch (Int.random(in: 0..<10, using: &random), event) {
                    case (0, _):
                        let partition = server.node.partition(of: RoomID(trusted: room))
                        let applied = server.node.applied(partition)
                        server.feed.publish(
                            [.partitionReplaced(partition)],
                            partition: partition,
                            applied: applied
                        )
                    case (1, let event?):
                        try await bob.put("/rooms/\(room)/redact/\(event)/\(id)", "{}")
                        history[room]?.removeAll { $0 == event }
                    case (2...4, _) where absent.contains(room):
                        try await alice.post("/join/\(room)")
                        absent.remove(room)
                    case (2, _):
                        try await alice.post("/rooms/\(room)/leave")
                        absent.insert(room)
                    case (3, let event?):
                        try await alice.post("/rooms/\(room)/receipt/m.read/\(event)", "{}")
                    case (4, _): try await alice.say("x", in: room, transaction: id)
                    default:
                        let sender = senders[step % senders.count]
                        let event = try await sender.say("x", in: room, transaction: id)
                        history[room, default: []].append(event)
                        sent.insert(event)
                    }
                    try await server.settle()
                }
                sent.insert(try await bob.say("x", in: rooms[0], transaction: "last\(round)"))

                let view = server.gateway.reading.localView()
                let reader = try #require(try view.pushUser(UserID(trusted: alice.id)))
                let unread = try view.missedNotifications(to: reader, after: [:], since: .zero)
                let badge = JSONValue.integer(Int64(Set(unread.map(\.roomID)).count))
                var expected = sent.intersection(unread.map(\.eventID.raw))
                gateway.releaseResponse(HTTPResponse(json: Array("{}".utf8)))
                while !expected.isEmpty {
                    let push = await gateway.next()
                    #expect(push["counts"]?["unread"] == badge, "round \(round)")
                    // A lower count can precede the notifications of a throttled user's backlog.
                    guard let event = push["event_id"]?.string else { continue }
                    let wasExpected = expected.remove(event) != nil
                    try #require(wasExpected, "round \(round)")
                }
            }
        }
    }

    private func erase(_ user: TestUser, _ name: String) async throws {
        let auth = #"{"type":"m.login.password","user":"\#(name)","password":"secret-\#(name)"}"#
        let owner = try await user.server.user("olga", as: .owner)
        try await user.post("/account/deactivate", #"{"erase":true,"auth":\#(auth)}"#)
        let roles = RoleAdministration(user.server.accounts, by: UserID(trusted: owner.id))
        let pending = try #require(try await roles.approvals().first)
        try await roles.execute(roles.approve(pending, of: user.id))
        try await user.server.settle()
    }
}

/// A counter of the point reads and scans of one read service.
private final class ReadCount: Sendable {
    private let reads = Atomic(0)

    var count: Int { reads.load(ordering: .relaxed) }

    /// Returns a second read service over a server's rows, whose reads this object counts.
    func service(of server: TestServer) -> ReadService {
        let node = server.node
        return ReadService(
            settings: server.gateway.reading.settings,
            map: node.map,
            feed: server.feed,
            keys: { node.key($0) },
            barrier: { node.readBarrier($0, $1) },
            makeStoreView: {
                let view = node.lazyView()
                let rows = CorruptionReportingReader(Rows(base: view.store, count: self))
                return StoreView(rows, spaces: view.spaces, map: node.map) {
                    view.positions[$0] ?? .zero
                }
            },
            now: node.time.wall
        )
    }

    private struct Rows<Base: KeyValueReader>: KeyValueReader {
        let base: Base
        let count: ReadCount

        func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
            count.reads.add(1, ordering: .relaxed)
            return try base.get(key, in: family)
        }

        func multiGet(_ keys: [[UInt8]], in family: ColumnFamily) throws(StoreError) -> [[UInt8]?] {
            count.reads.add(keys.count, ordering: .relaxed)
            return try base.multiGet(keys, in: family)
        }

        func scan(
            from lower: [UInt8],
            to upper: [UInt8],
            in family: ColumnFamily,
            reverse: Bool,
            _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
        ) throws(StoreError) {
            count.reads.add(1, ordering: .relaxed)
            try base.scan(from: lower, to: upper, in: family, reverse: reverse, body)
        }
    }
}
