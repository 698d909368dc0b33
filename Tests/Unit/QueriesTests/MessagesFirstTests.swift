import ChangeFeeds
import MatrixModel
import Primitives
import Queries
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"

/// Tests of how long polls treat background changes, and of the pause between responses.
@Suite("Messages first")
struct MessagesFirstTests {
    enum Ending: CaseIterable { case message, timeout }

    @Test(
        "A new poll waits although typing has ended, and its response reports the end",
        arguments: [false, true],
        Ending.allCases
    )
    func queuedChange(isSliding: Bool, ending: Ending) throws {
        let world = SyncWorld()
        let user = world.user(alice)
        world.room(room, by: alice)
        let node = FollowingNode(world)
        node.advance()
        let body = #"""
            {"lists":{"all":{"ranges":[[0,9]],"timeline_limit":1}},
             "extensions":{"typing":{"enabled":true}}}
            """#
        func poll(_ since: String?) throws -> FollowingNode.PendingSync {
            try isSliding
                ? node.slidingSync(user, body, from: since, timeout: 100)
                : node.sync(user, since: since, timeout: 100)
        }
        let now = world.clock.withLock { $0 }
        node.feed.setTyping(
            roomID: room,
            userID: alice,
            until: now.adding(milliseconds: 60_000),
            now: now
        )
        let since = try poll(nil).view?[isSliding ? "pos" : "next_batch"]?.string
        node.feed.setTyping(roomID: room, userID: alice, until: nil, now: now)
        let pending = try poll(since)
        #expect(pending.result == nil)
        switch ending {
        case .message:
            world.send(room, alice, "lunch")
            node.advance()
        case .timeout: node.fireTimers()
        }
        let response = String(decoding: try #require(pending.result).get(), as: UTF8.self)
        #expect(response.contains(#""user_ids":[]"#))
        #expect(response.contains("lunch") == (ending == .message))
        #expect(node.service.counters.responses(ending == .message ? .urgent : .timeout) == 1)
    }

    @Test("A large room's typing and receipts cause a response only where the room is open")
    func largeRoom() throws {
        let world = SyncWorld()
        let (user, bob) = (world.user(alice), world.user("@bob:t").userID)
        world.room(room, by: bob)
        for number in 0..<19 { world.member(room, UserID(trusted: "@u\(number):t"), "join") }
        world.member(room, alice, "join")
        let node = FollowingNode(world)
        node.advance()
        func poll(
            _ number: Int,
            after last: FollowingNode.PendingSync?
        ) throws -> FollowingNode.PendingSync {
            guard number > 0 else {
                return node.sync(user, since: try last?.view?.nextBatch, timeout: 100)
            }
            let body = #"""
                {"conn_id":"\#(number)","lists":{"all":{"ranges":[[0,9]],"timeline_limit":1}},
                 "room_subscriptions":{"\#(number == 2 ? room : "!other:t")":{"timeline_limit":1}},
                 "extensions":{"typing":{"enabled":true},"receipts":{"enabled":true}}}
                """#
            return try node.slidingSync(user, body, from: last?.view?["pos"]?.string, timeout: 100)
        }
        var polls = try (0..<3).map { try poll($0, after: poll($0, after: nil)) }
        let event = world.send(room, bob, "hello")
        node.advance()
        polls = try polls.enumerated().map { try poll($0, after: $1) }
        world.receipt(room, bob, event)
        node.advance()
        let now = world.clock.withLock { $0 }
        node.feed.setTyping(
            roomID: room,
            userID: bob,
            until: now.adding(milliseconds: 9_000),
            now: now
        )
        #expect(polls.map { $0.result != nil } == [false, false, true])
        world.send(room, bob, "lunch")
        node.advance()
        for pending in polls {
            let response = String(decoding: try #require(pending.result).get(), as: UTF8.self)
            #expect(response.contains("m.typing") && response.contains("m.receipt"))
        }
        #expect(node.service.counters.responses(.background) == 1)
    }

    @Test(
        "The pause grows during a stream of responses, exceeds 10 ms only on a busy node, and ends with the stream"
    )
    func pause() {
        var now: WallTime = 1_000
        var pause: ResponsePause?
        func lengths(
            _ count: Int,
            isBusy: Bool = false,
            hasWaited: Bool = true,
            gap: UInt64 = 0
        ) -> [UInt64] {
            (0..<count).map { _ in
                now = now.adding(milliseconds: gap)
                let next = ResponsePause(
                    after: pause,
                    hasWaited: hasWaited,
                    isBusy: isBusy,
                    now: now,
                    limit: 50
                )
                #expect(next.end(after: 999) == nil, "The clock was set back")
                let start = now
                (pause, now) = (next, next.end(after: now) ?? now)
                return now.milliseconds(since: start)
            }
        }
        #expect(lengths(5) == [0, 5, 10, 10, 10])
        // Long pauses end at multiples of 10 ms.
        #expect(lengths(9, isBusy: true) == [15, 20, 20, 30, 30, 40, 40, 50, 50])
        #expect(lengths(9) == [40, 40, 30, 30, 20, 20, 10, 10, 10])
        #expect(lengths(2, hasWaited: false) == [10, 10])
        #expect(lengths(2, hasWaited: false, gap: 100) == [10, 20])
        #expect(lengths(1, isBusy: true, gap: 25) == [0])
    }
}
