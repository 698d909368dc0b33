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

    @Test("The pause grows during a stream of responses, and ends with the stream")
    func pause() {
        var now: WallTime = 1_000
        var pause: ResponsePause?
        var lengths: [UInt64] = []
        for gap: UInt64 in [0, 0, 0, 0, 0, 0, 3, 25] {
            now = now.adding(milliseconds: gap)
            pause = ResponsePause(after: pause, hasWaited: true, now: now, limit: 50)
            #expect(pause?.end(after: 999) == nil, "The clock was set back")
            let end = pause?.end(after: now) ?? now
            lengths.append(end.milliseconds(since: now))
            now = end
        }
        #expect(lengths == [0, 10, 20, 30, 40, 50, 47, 0])
        let late = ResponsePause(after: pause, hasWaited: false, now: 2_000, limit: 50)
        #expect(late.end(after: 2_000) == 2_010)
    }
}
