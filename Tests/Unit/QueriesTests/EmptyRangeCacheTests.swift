import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Queries
import Synchronization
import TestLiterals
import Testing

private let room: RoomID = "!r:t"
private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"

/// Tests of the scans for files, highlights and a user's threads, which use `EmptyRangeCache`.
@Suite("Scans skip the ranges that have no hit")
struct EmptyRangeCacheTests {
    private let world = SyncWorld()

    init() {
        world.room(room, by: alice)
        world.member(room, bob, "join")
    }

    private func hits(_ view: ReadView) throws -> [[EventID]] {
        let user = world.user(bob)
        let files = try ["b", "f"].map {
            let request = MessagesRequest(roomID: room, dir: $0, filter: #"{"contains_url":true}"#)
            return try view.messages(request, by: user)
        }
        let threads = try view.threads(
            roomID: room,
            include: "participated",
            from: nil,
            limit: nil,
            by: user
        )
        let page = try view.notifications(from: nil, limit: nil, only: "highlight", by: user)
        let highlights: [EventID] =
            try JSONDocument(parsing: page).root["notifications"]?.elements.compactMap {
                $0.at("event", "event_id")?.string.map(EventID.init(trusted:))
            } ?? []
        return try (files + [threads]).map { try JSONDocument(parsing: $0).root["chunk"].ids } + [
            highlights
        ]
    }

    private func send(_ content: String) -> EventID {
        let event = world.draft(room, alice, "m.room.message", content)
        world.append(event, to: room)
        return event.eventID
    }

    @discardableResult
    private func reply(to root: EventID, by user: UserID) -> EventID {
        world.send(room, user, "reply", relation: Relation(kind: "m.thread", eventID: root))
    }

    @Test("A repeated scan without a hit reads only the new events")
    func reads() async throws {
        for _ in 0..<150 { reply(to: world.send(room, alice, "root"), by: alice) }
        _ = try hits(await world.latest)
        world.send(room, alice, "new")
        let view = try await world.latest
        var found: [[EventID]] = []
        #expect(try world.reads.during { found = try hits(view) } < 100)
        #expect(found == [[], [], [], []])
    }

    @Test(
        "Cached scans equal the scans of a restarted node after random changes and snapshots",
        arguments: [1, 2] as [UInt64]
    )
    func randomChanges(seed: UInt64) async throws {
        var random = SeededGenerator(seed: seed)
        var roots = [world.send(room, alice, "root")]
        var replies = [reply(to: roots[0], by: alice)]
        // This node receives all changes through snapshots.
        let (follower, followerFeed) = world.restarted()
        for step in 0...50 {
            world.clock.withLock { $0 = $0.adding(milliseconds: 1) }
            let root = roots[Int.random(in: roots.indices, using: &random)]
            switch Int.random(in: 0..<10, using: &random) {
            case 0: roots.append(send(#"{"url":"mxc://t/a"}"#))
            case 1: roots.append(send(#"{"body":"a","m.mentions":{"user_ids":["@bob:t"]}}"#))
            case 2: replies.append(reply(to: root, by: bob))
            case 3, 4: replies.append(reply(to: root, by: alice))
            case 5: world.redact(room, alice, replies.popLast() ?? root)
            case 6:
                let rule =
                    #"{"rule_id":"r","enabled":\#(step.isMultiple(of: 2)),"pattern":"root","#
                    + #""actions":["notify",{"set_tweak":"highlight"}]}"#
                world.setAccountData(bob, "m.push_rules", #"{"global":{"content":[\#(rule)]}}"#)
            case 7: world.service.clearDecryptedCaches()
            default: roots.append(world.send(room, alice, "root"))
            }
            if step == 50 {
                world.destroyKey(of: alice)
                world.service.clearDecryptedCaches()
                follower.clearDecryptedCaches()
            }
            let cached = try hits(await world.latest)
            #expect(try cached == hits(world.restarted().0.localView()), "step \(step)")
            guard step.isMultiple(of: 5) else { continue }
            world.installSnapshots(in: followerFeed)
            #expect(try cached == hits(follower.localView()), "snapshot at step \(step)")
        }
    }
}
