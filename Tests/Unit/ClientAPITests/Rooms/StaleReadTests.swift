import Commands
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Platform
import Primitives
import Projections
import Queries
import Testing

/// Tests that a write stays correct if the gateway prepared it from an out-of-date replica.
@Suite("Writes that are prepared without a read barrier")
struct StaleReadTests {
    private let publicRoom = #"{"preset":"public_chat"}"#

    @Test("The room's leader rejects the receipt of a user who was banned in the meantime")
    func receiptAfterBan() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(publicRoom)
            try await bob.post("/join/\(room)")
            let receipt = Receipt(
                userID: UserID(trusted: bob.id),
                type: "m.read",
                thread: "",
                eventID: EventID(trusted: try await alice.say("hello", in: room)),
                position: 1,
                timestamp: WallTime(milliseconds: 1)
            )
            let set = ReceiptsSet(roomID: RoomID(trusted: room), receipts: [receipt])
            func submit() async -> MatrixError? {
                let node = server.gateway.node
                do throws(MatrixError) {
                    _ = try await server.gateway.commands.submitWithRetries {
                        node.submit(set, to: node.map.partition(of: room), $0)
                    }
                    return nil
                } catch {
                    return error
                }
            }
            #expect(await submit() == nil)
            try await alice.post("/rooms/\(room)/ban", #"{"user_id":"\#(bob.id)"}"#)
            #expect(await submit()?.code == .forbidden)
        }
    }

    @Test("A command that is being retried fails when the gateway stops")
    func stopDuringRetries() async throws {
        try await TestServer.run { server in
            let gateway = server.gateway
            let error = await #expect(throws: MatrixError.self) {
                try await gateway.commands.submitWithRetries { done in
                    gateway.timers.stop()
                    done(.unavailable("no quorum"))
                }
            }
            #expect(error?.status == 503)
        }
    }

    @Test(
        "A join or invitation that arrives after the account's deactivation is undone",
        arguments: ["join", "invite"]
    )
    func membershipAfterDeactivation(membership: String) async throws {
        try await TestServer.run { server in
            let (gateway, map) = (server.gateway, server.node.map)
            let alice = try await server.user("alice")
            let bob = UserID(trusted: try await server.user("bob").id)
            let room = try await alice.createRoom(publicRoom)
            let sender = membership == "join" ? bob : UserID(trusted: alice.id)
            let account = try #require(try await gateway.account(sender))
            let event = SendEvent(
                roomID: RoomID(trusted: room),
                sender: sender,
                senderKeyID: account.keyID,
                draft: EventIntent(
                    type: "m.room.member",
                    stateKey: ByteString(bob),
                    content: Array(#"{"membership":"\#(membership)"}"#.utf8)
                )
            )
            let deactivation = DeactivateAccount(userID: bob, erase: false)
            _ = try await gateway.perform(
                .deactivateAccount(deactivation),
                in: map.partition(of: bob)
            )
            _ = try await gateway.perform(.sendEvent(event), in: map.partition(of: room))
            try await server.settle()
            let member = try await alice.get("/rooms/\(room)/state/m.room.member/\(bob)")
            #expect(member["membership"] == "leave")
        }
    }

    @Test("Read markers through changing nodes accept new events and never move backwards")
    func markersAcrossNodes() async throws {
        try await TestCluster.run({ _ in }) { cluster in
            let first = try await cluster.servers[0].user("alice")
            let alice = cluster.servers.map { first.at($0) }
            let room = try await first.createRoom()
            let marker = "/user/\(first.id)/rooms/\(room)/account_data/m.fully_read"
            func mark(_ event: String, by user: TestUser) async throws {
                let body = #"{"m.read":"\#(event)","m.fully_read":"\#(event)"}"#
                try await user.post("/rooms/\(room)/read_markers", body)
            }
            var older = try await first.say("first", in: room)
            for turn in 0..<9 {
                let newer = try await alice[turn % 3].say("next", in: room, transaction: "n\(turn)")
                try await mark(newer, by: alice[(turn + 1) % 3])
                try await mark(older, by: alice[(turn + 2) % 3])
                let stored = try await first.get(marker)
                #expect(stored["event_id"]?.string == newer)
                older = newer
            }
        }
    }

    @Test("An invalid receipt leaves the fully read marker unchanged")
    func invalidReceipt() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let room = try await alice.createRoom()
            let event = try await alice.say("hello", in: room)
            let body = #"{"m.read":"$unknown","m.fully_read":"\#(event)"}"#
            try await alice.ask("POST", "/rooms/\(room)/read_markers", body).expect(404)
            try await alice.ask("GET", "/user/\(alice.id)/rooms/\(room)/account_data/m.fully_read")
                .expect(404)
        }
    }
}
