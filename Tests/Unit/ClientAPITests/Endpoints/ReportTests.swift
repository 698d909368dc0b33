import Encryption
import GatewayCore
import GatewayTestSupport
import Homeserver
import KeyValue
import MatrixModel
import MultiRaft
import Primitives
import Projections
import Queries
import Testing

/// Tests of reports about events, rooms and users.
@Suite("Content reports")
struct ReportTests {
    private func reports(of room: String, on server: TestServer) throws -> [OpenReport] {
        try server.node.view().reader(server.node.map.partition(of: room)).reports(
            of: ByteString(room)
        )
    }

    private func reason(_ report: OpenReport, on server: TestServer) throws -> String {
        let sealed = report.row.sealedReason
        let id = try ItemSealer.keyID(of: sealed[...])
        guard case .found(let secret) = server.node.key(id.raw) else { return "" }
        let bytes = try ItemSealer.open(
            sealed,
            for: .report(report.userID, report.roomID, report.eventID),
            with: UserKey(id: id, secret: secret)
        )
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test("A report is stored with an encrypted reason until it is closed")
    func openAndClosed() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            let event = try await alice.say("unkind words", in: room)
            try await bob.post("/rooms/\(room)/report", #"{"reason":""}"#)
            try await bob.post("/join/\(room)")
            try await bob.post("/rooms/\(room)/report/\(event)", #"{"reason":"it hurts"}"#)
            let found = try reports(of: room, on: server)
            #expect(found.map(\.eventID?.raw) == [nil, event])
            #expect(found.map(\.userID.raw) == [bob.id, bob.id])
            #expect(found[0].row.sealedReason == [])
            #expect(try reason(found[1], on: server) == "it hurts")
            let shown = try await server.gateway.reading.latestOfAll().reports()
            #expect(shown.map(\.reason) == [nil, "it hurts"])
            #expect(shown.map(\.sender?.raw) == [nil, alice.id])

            try await bob.post("/rooms/\(room)/report/\(event)", #"{"reason":"still"}"#)
            let again = try reports(of: room, on: server)
            #expect(again.count == 2, "the second takes the place of the first")
            #expect(try reason(again[1], on: server) == "still")

            func close(_ report: OpenReport) async -> Bool {
                let partition = server.node.map.partition(of: room)
                let action = Command.Action.closeReport(CloseReport(report))
                return (try? await server.gateway.perform(action, in: partition)) != nil
            }
            #expect(await !close(found[1]), "what was not read is not closed")
            #expect(await close(again[1]))
            #expect(await !close(again[1]))
            #expect(try reports(of: room, on: server) == [found[0]])
        }
    }

    @Test("A user can be reported whether or not the reporter shares a room with them")
    func userReports() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            for reason in ["unkind", "still"] {
                try await alice.post("/users/\(bob.id)/report", #"{"reason":"\#(reason)"}"#)
            }
            try await bob.post("/users/\(bob.id)/report", "{}")
            let shown = try await server.gateway.reading.latestOfAll().reports()
            #expect(shown.map(\.report.roomID.raw) == [bob.id, bob.id])
            #expect(shown.map(\.report.userID.raw) == [alice.id, bob.id])
            #expect(shown.map(\.reason) == ["still", nil])
            #expect(shown.allSatisfy { $0.report.isOfUser && $0.sender == nil })
            let partition = server.node.map.partition(of: bob.id)
            for one in shown {
                #expect(one.partition == partition)
                _ = try await server.gateway.perform(
                    .closeReport(CloseReport(one.report)),
                    in: partition
                )
            }
            #expect(try await server.gateway.reading.latestOfAll().reports().isEmpty)

            try await alice.ask("POST", "/users/@nobody:test.example/report", "{}")
                .expect(404, "M_NOT_FOUND")
            try await alice.ask("POST", "/users/bob/report", "{}").expect(400, "M_INVALID_PARAM")
            let long = String(repeating: "a", count: 1_025)
            try await alice.ask("POST", "/users/\(bob.id)/report", #"{"reason":"\#(long)"}"#)
                .expect(400, "M_INVALID_PARAM")
        }
    }

    @Test("A report about an unknown or invisible event or room is rejected")
    func unknown() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom()
            let other = try await alice.createRoom()
            let event = try await alice.say("between us", in: room)
            let long = String(repeating: "a", count: 1_025)
            try await bob.ask("POST", "/rooms/\(room)/report/\(event)", "{}")
                .expect(404, "M_NOT_FOUND")
            try await alice.ask("POST", "/rooms/\(other)/report/\(event)", "{}")
                .expect(404, "M_NOT_FOUND")
            try await alice.ask("POST", "/rooms/!none:test.example/report", "{}")
                .expect(404, "M_NOT_FOUND")
            try await alice.ask("POST", "/rooms/\(room)/report", #"{"reason":"\#(long)"}"#)
                .expect(400, "M_INVALID_PARAM")
            #expect(try reports(of: room, on: server) == [])
        }
    }

    @Test(
        "Reports have their own rate limit across all rooms, because a moderator must read each one"
    )
    func rate() async throws {
        try await TestServer.run {
            $0.rates[.report] = GatewaySettings.Rate(perSecond: 0.001, burst: 2)
        } _: { server in
            let alice = try await server.user("alice")
            var statuses: [Int] = []
            for _ in 0..<3 {
                let room = try await alice.createRoom()
                statuses.append(
                    try await alice.ask("POST", "/rooms/\(room)/report", "{}").status
                )
            }
            #expect(statuses == [200, 200, 429])
            try await alice.ask("POST", "/users/\(alice.id)/report", "{}")
                .expect(429, "M_LIMIT_EXCEEDED")
        }
    }

    @Test("The number of open reports per user in a room is limited")
    func limits() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            let bob = try await server.user("bob")
            let room = try await alice.createRoom(#"{"preset":"public_chat"}"#)
            try await bob.post("/join/\(room)")
            var event = ""
            for number in 0...ReportContent.perUserMax {
                event = try await alice.say("\(number)", in: room, transaction: "t\(number)")
                let isLast = number == ReportContent.perUserMax
                try await bob.ask("POST", "/rooms/\(room)/report/\(event)", "{}")
                    .expect(isLast ? 403 : 200, isLast ? "M_USER_LIMIT_EXCEEDED" : "")
            }
            try await alice.post("/rooms/\(room)/report/\(event)", "{}")
        }
    }
}
