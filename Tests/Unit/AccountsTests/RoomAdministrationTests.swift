import Accounts
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Primitives
import Queries
import Testing

/// Tests of the events that the server's own account sends to rooms.
@Suite("Room administration")
struct RoomAdministrationTests {
    private func member(_ user: TestUser, on server: TestServer) async throws -> Member {
        try await AccountAdministration(server.accounts).find(user.id).member()
    }

    @Test("A successor can upgrade a room whose creator has left", arguments: ["10", "12"])
    func successor(version: String) async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"name":"Sales","room_version":"\#(version)"}"#)
            let (rooms, id) = (RoomAdministration(server.gateway), RoomID(trusted: room))
            let (creator, successor) = (
                UserID(trusted: alice.id), try await member(bob, on: server)
            )
            try await rooms.apply(.add([successor]), to: id)
            #expect(try await rooms.manageableRoom(id).needsSuccessor(to: creator))
            try await rooms.apply(.remove([creator]), to: id)
            #expect(try await rooms.manageableRoom(id).administrators().isEmpty)
            try await rooms.apply(.appoint(successor), to: id)
            #expect(try await rooms.manageableRoom(id).administrators() == [successor.userID])
            try await bob.post("/rooms/\(room)/upgrade", #"{"new_version":"12"}"#)
        }
    }

    @Test("A ban rejects the whole addition and outlasts a removal")
    func ban() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let carol = try await member(server.user("carol"), on: server)
            let banned = try await member(bob, on: server)
            let room = try await alice.createRoom(#"{"name":"Sales"}"#)
            try await alice.post("/rooms/\(room)/ban", #"{"user_id":"\#(bob.id)"}"#)
            let (rooms, id) = (RoomAdministration(server.gateway), RoomID(trusted: room))
            try await rooms.apply(.remove([banned.userID]), to: id)
            await #expect(throws: MatrixError.self) {
                try await rooms.apply(.add([carol, banned]), to: id)
            }
            #expect(try await rooms.manageableRoom(id).currentMembers().map(\.raw) == [alice.id])
        }
    }

    @Test("Only the server can archive a room, which then rejects even its creator's events")
    func archive() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{"name":"Sales","room_version":"12"}"#)
            let (rooms, id) = (RoomAdministration(server.gateway), RoomID(trusted: room))
            let levels = "/rooms/\(room)/state/m.room.power_levels/"
            try await alice.put(levels, #"{"events_default":5,"io.warbler.archived":0}"#)
            try await rooms.apply(.appoint(member(bob, on: server)), to: id)
            #expect(try await !rooms.manageableRoom(id).isArchived())
            let before = try await alice.get(levels)
            for _ in 0..<2 { try await rooms.apply(.setArchived(true), to: id) }
            try await alice.ask("PUT", levels, "{}").expect(403)
            try await bob.post("/rooms/\(room)/leave")
            try await rooms.apply(.setArchived(false), to: id)
            #expect(try await alice.get(levels) == before)
            try await alice.put(levels, "{}")
        }
    }

    @Test("A new room counts as used from its first member on, even after all have left")
    func approval() async throws {
        try await TestServer.run { server in
            let alice = try await member(server.user("alice"), on: server)
            let rooms = RoomAdministration(server.gateway)
            let id = try await rooms.create(.init(name: "Sales"))
            #expect(try await rooms.manageableRoom(id).isUnused())
            try await rooms.apply(.add([alice]), to: id)
            try await rooms.apply(.remove([alice.userID]), to: id)
            #expect(try await !rooms.manageableRoom(id).isUnused())
        }
    }

    @Test("A direct chat cannot be managed", arguments: [#""name":"Us","is_direct":true,"#, ""])
    func directChat(fields: String) async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let room = try await alice.createRoom(#"{\#(fields)"invite":["\#(bob.id)"]}"#)
            await #expect(throws: MatrixError.self) {
                try await RoomAdministration(server.gateway).manageableRoom(RoomID(trusted: room))
            }
        }
    }
}
