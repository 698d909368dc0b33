import Accounts
import Configuration
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Platform
import Primitives
import Projections
import Queries
import Testing

@Suite("Email digest", .timeLimit(.minutes(5)))
struct EmailDigestTests {
    private func missed(
        by user: TestUser,
        at server: TestServer,
        in period: Range<WallTime> = .zero ..< .distantFuture
    ) async throws -> [String] {
        try await server.settle()
        var scan = MissedMessageScan(before: period.upperBound)
        let view = server.gateway.reading.localView()
        return try scan.missed(by: UserID(trusted: user.id), since: period.lowerBound, in: view)
            .map { "\($0.count) \($0.text ?? "-")" }
    }

    @Test(
        "A direct message is missed until it is read or hidden",
        arguments: ["receipt", "reply", "mute", "ignore", "leave", "redact"]
    )
    func directMessage(ending: String) async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"is_direct":true,"invite":["\#(bob.id)"]}"#)
            #expect(try await missed(by: bob, at: server) == ["1 -"])
            _ = try await bob.post("/join/\(room)", "{}")
            let start = server.gateway.time
            let event = try await alice.say("hello", in: room)
            #expect(try await missed(by: bob, at: server) == ["1 hello"])
            #expect(try await missed(by: alice, at: server) == [])
            #expect(
                try await missed(
                    by: bob,
                    at: server,
                    in: .zero..<start.subtracting(milliseconds: 1_000)
                ) == []
            )
            let later = start.adding(milliseconds: millisecondsPerDay)
            #expect(try await missed(by: bob, at: server, in: later ..< .distantFuture) == [])
            switch ending {
            case "receipt": _ = try await bob.post("/rooms/\(room)/receipt/m.read/\(event)", "{}")
            case "reply": _ = try await bob.say("yes", in: room)
            case "mute": _ = try await bob.put("/pushrules/global/room/\(room)", #"{"actions":[]}"#)
            case "ignore":
                let list = #"{"ignored_users":{"\#(alice.id)":{}}}"#
                _ = try await bob.put("/user/\(bob.id)/account_data/m.ignored_user_list", list)
            case "leave": _ = try await bob.post("/rooms/\(room)/leave", "{}")
            default: _ = try await alice.put("/rooms/\(room)/redact/\(event)/r", "{}")
            }
            #expect(try await missed(by: bob, at: server) == [])
        }
    }

    @Test("In a group, only mentions and keywords after the join count, with their latest text")
    func group() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let carol = try await server.user("carol")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            let send = "/rooms/\(room)/send/m.room.message/"
            let mention =
                #"{"msgtype":"m.text","body":"a","m.mentions":{"user_ids":["\#(bob.id)"]}}"#
            _ = try await alice.put(send + "1", mention)
            for user in [bob, carol] { _ = try await user.post("/join/\(room)", "{}") }
            let event = try #require(try await alice.put(send + "2", mention)["event_id"]?.string)
            let edit = #"""
                {"msgtype":"m.text","body":"* b","m.new_content":{"msgtype":"m.text","body":"b"},
                "m.relates_to":{"rel_type":"m.replace","event_id":"\#(event)"}}
                """#
            _ = try await alice.put(send + "3", edit)
            _ = try await alice.say("cake", in: room)
            #expect(try await missed(by: bob, at: server) == ["1 b"])
            #expect(try await missed(by: carol, at: server) == [])
            let keyword = #"{"pattern":"cake","actions":["notify",{"set_tweak":"highlight"}]}"#
            _ = try await carol.put("/pushrules/global/content/cake", keyword)
            #expect(try await missed(by: carol, at: server) == ["1 cake"])
            for (id, text) in ["bobcat", "@room", "Bob?"].enumerated() {
                _ = try await alice.say(text, in: room, transaction: "plain\(id)")
            }
            #expect(try await missed(by: bob, at: server) == ["3 Bob?"])
        }
    }

    @Test("Only one of two leaders can claim a period, and the job succeeds without email settings")
    func claim() async throws {
        try await TestServer.run { server in
            let (gateway, alice) = (
                server.gateway, UserID(trusted: try await server.user("alice").id)
            )
            let home = gateway.node.map.partition(of: alice)
            let digest = EmailDigest(
                server.accounts,
                Leadership { [home] },
                Configuration().testing
            )
            #expect(try await [digest.job].succeeds("email-digest"))
            let header = EmailHeader(
                .digest,
                timelineNumber: 0,
                queuedAt: .zero,
                expiresAt: .distantFuture
            )
            let claim = SetEmailDigest(
                of: alice,
                from: .init(),
                to: .init(coveredUntil: gateway.time),
                queueing: QueueEmail(.init(userID: alice, number: 1), header, plaintext: [1])
            )
            // A digest that the queue refuses must leave its period open.
            var refused = claim
            refused.email?.plaintext = Array(repeating: 0, count: QueueEmail.bytesMax + 1)
            await #expect(throws: MatrixError.self) {
                try await gateway.perform(.setEmailDigest(refused), in: home)
            }
            _ = try await gateway.perform(.setEmailDigest(claim), in: home)
            await #expect(throws: MatrixError.changedMeanwhile) {
                try await gateway.perform(.setEmailDigest(claim), in: home)
            }
        }
    }
}
