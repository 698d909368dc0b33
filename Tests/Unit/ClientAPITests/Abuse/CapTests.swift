import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Testing

/// Tests of the limits on the storage, memory and work that one user can make the server use.
@Suite("Per-user resource limits")
struct CapTests {
    private func text(_ count: Int) -> String { String(repeating: "a", count: count) }

    @Test(
        "Account data is limited to 8 MiB per user, and existing items can still be replaced or shrunk"
    )
    func accountData() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let path = "/user/\(alice.id)/account_data/"
            let item = #"{"x":"\#(text(65_000))"}"#
            var count = 0
            while true {
                let response = try await alice.ask("PUT", path + "item\(count)", item)
                if response.status != 200 {
                    response.expect(403, "M_USER_LIMIT_EXCEEDED")
                    #expect(response.json["info_uri"]?.string != nil)
                    break
                }
                count += 1
                try #require(count < 200)
            }
            #expect((120...130).contains(count))
            try await alice.put(path + "item0", item)
            try await alice.put(path + "item0", "{}")
            try await alice.put(path + "small", "{}")
            try await bob.put("/user/\(bob.id)/account_data/item", item)
            try await alice.get("/sync?timeout=0")
        }
    }

    @Test(
        "A user who exceeds the daily write quota is rate-limited, and other users are not affected"
    )
    func bytesPerDay() async throws {
        try await TestServer.run({ $0.rates[.bytesPerDay] = .init(perDay: 200_000) }) { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom()
            let path = "/user/\(alice.id)/account_data/item"
            var statuses: [Int] = []
            for number in 0..<4 {
                let item = #"{"x":"\#(text(60_000))","n":\#(number)}"#
                statuses.append(try await alice.ask("PUT", path, item).status)
            }
            #expect(statuses == [200, 200, 200, 429])
            try await alice.ask("PUT", "/rooms/\(room)/send/x/1", #"{"x":"\#(text(60_000))"}"#)
                .expect(429, "M_LIMIT_EXCEEDED")
            let other = try await bob.createRoom()
            try await bob.say("here", in: other)
        }
    }

    @Test("Unchanged account data is not written again")
    func sameAccountData() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let path = "/user/\(alice.id)/account_data/item"
            func accountDataUpdates(_ since: String) async throws -> (count: Int, next: String) {
                let response = try await alice.get("/sync?timeout=0&since=\(since)")
                let events = response["account_data"]?["events"]?.elements ?? []
                return (events.count, try #require(response["next_batch"]?.string))
            }
            try await alice.put(path, #"{"x":1.50}"#)
            let first = try #require(try await alice.get("/sync?timeout=0")["next_batch"]?.string)
            try await alice.put(path, #"{"x":1.50}"#)
            let same = try await accountDataUpdates(first)
            #expect(same.count == 0)
            try await alice.put(path, #"{"x":1.5}"#)
            #expect(try await accountDataUpdates(same.next).count == 1)
        }
    }

    @Test("Room state is limited to 8 MiB, and existing state can be replaced with smaller content")
    func roomState() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let content = #"{"x":"\#(text(60_000))"}"#
            var count = 0
            while true {
                let response = try await alice.ask(
                    "PUT",
                    "/rooms/\(room)/state/x/\(count)",
                    content
                )
                if response.status != 200 {
                    response.expect(413, "M_TOO_LARGE")
                    break
                }
                count += 1
                try #require(count < 200)
            }
            #expect((135...140).contains(count))
            try await alice.put("/rooms/\(room)/state/x/0", "{}")
            try await alice.put("/rooms/\(room)/state/x/last", content)
            try await alice.say("still here", in: room)
        }
    }

    @Test("The content of a member event is limited to 8 KiB", arguments: [8_192, 8_193])
    func memberEvents(count: Int) async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let frame = #"{"membership":"join","x":""}"#.utf8.count
            let content = #"{"membership":"join","x":"\#(text(count - frame))"}"#
            try await alice.ask("PUT", "/rooms/\(room)/state/m.room.member/\(alice.id)", content)
                .expect(count <= 8_192 ? 200 : 413)
        }
    }

    @Test("The stripped state of an invitation omits an oversized topic")
    func strippedState() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"name":"Tea","topic":"\#(text(60_000))"}"#)
            try await alice.post("/rooms/\(room)/invite", #"{"user_id":"\#(bob.id)"}"#)
            let response = try await bob.ask("GET", "/sync?timeout=0")
            let state = response.expect(200)["rooms"]?["invite"]?[room]?["invite_state"]
            let types = state?["events"]?.elements?.compactMap { $0["type"]?.string } ?? []
            #expect(types.contains("m.room.name"))
            #expect(!types.contains("m.room.topic"))
            #expect(response.body.count < 10_000)
        }
    }

    @Test("A page of large events is limited to 2 MiB, and later pages return the rest")
    func pages() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let body = text(60_000)
            for number in 0..<80 {
                try await alice.say(body, in: room, transaction: "\(number)")
            }
            var events: [String] = []
            var from: String?
            repeat {
                let response = try await alice.ask(
                    "GET",
                    "/rooms/\(room)/messages?dir=b&limit=1000" + (from.map { "&from=\($0)" } ?? "")
                )
                let page = response.expect(200)
                #expect(response.body.count < 2_300_000)
                let chunk = page["chunk"]?.elements ?? []
                events += chunk.filter { $0["type"]?.string == "m.room.message" }
                    .compactMap { $0["event_id"]?.string }
                from = page["end"]?.string
            } while from != nil
            #expect(events.count == 80)
            #expect(Set(events).count == 80)

            let filter = "%7B%22room%22:%7B%22timeline%22:%7B%22limit%22:1000%7D%7D%7D"
            let response = try await alice.ask("GET", "/sync?timeout=0&filter=\(filter)")
            let timeline = response.expect(200)["rooms"]?["join"]?[room]?["timeline"]
            #expect(response.body.count < 2_300_000)
            #expect(timeline?["limited"]?.bool == true)
        }
    }

    @Test("A daily limit of zero forbids creating rooms and sending invitations")
    func none() async throws {
        try await TestServer.run({
            $0.rates[.roomsPerDay] = .init(perSecond: 0, burst: 0)
            $0.rates[.invitesPerDay] = .init(perSecond: 0, burst: 0)
        }) { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            for _ in 0..<3 {
                try await alice.ask("POST", "/createRoom", "{}")
                    .expect(403, "M_USER_LIMIT_EXCEEDED")
                try await alice.ask(
                    "POST",
                    "/rooms/!any:test.example/invite",
                    #"{"user_id":"\#(bob.id)"}"#
                ).expect(403, "M_USER_LIMIT_EXCEEDED")
            }
        }
    }

    @Test("Push rules are limited to 128 KiB in total and 64 KiB per request body")
    func pushRules() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let rule = "/pushrules/global/override/"
            try await alice.ask("PUT", rule + "big", #"{"actions":[],"x":"\#(text(65_600))"}"#)
                .expect(413, "M_TOO_LARGE")
            let condition =
                #"{"kind":"event_match","key":"content.body","pattern":"\#(text(250))"}"#
            let body =
                #"{"actions":[],"conditions":["#
                + Array(repeating: condition, count: 32).joined(separator: ",") + "]}"
            var count = 0
            while true {
                let response = try await alice.ask("PUT", rule + "r\(count)", body)
                if response.status != 200 {
                    response.expect(403, "M_USER_LIMIT_EXCEEDED")
                    break
                }
                count += 1
                try #require(count < 100)
            }
            #expect((10...13).contains(count))
            try await alice.get("/sync?timeout=0")
        }
    }

    @Test("The tags of a room together have the size limit of one account data item")
    func tags() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let tags = "/user/\(alice.id)/rooms/\(room)/tags/"
            let large = #"{"x":"\#(text(40_000))"}"#
            try await alice.put(tags + "a", large)
            try await alice.ask("PUT", tags + "b", large).expect(413, "M_TOO_LARGE")
            try await alice.put(tags + "b", "{}")
        }
    }

    @Test("Evaluating many push rules over many long messages stops at a work limit")
    func unreadWork() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/rooms/\(room)/join")
            for number in 0..<400 {
                try await bob.put(
                    "/pushrules/global/content/r\(number)",
                    #"{"actions":["notify"],"pattern":"nothing\#(number)"}"#
                )
            }
            for number in 0..<20 {
                try await alice.say(text(50_000), in: room, transaction: "\(number)")
            }
            try await alice.say("short", in: room, transaction: "last")
            let response = try await bob.get("/sync?timeout=0")
            let unread = response["rooms"]?["join"]?[room]?["unread_notifications"]
            let count = try #require(unread?["notification_count"]?.integer)
            // The newest events are evaluated first, and the rest are not counted.
            #expect((1...5).contains(count))
        }
    }
}
