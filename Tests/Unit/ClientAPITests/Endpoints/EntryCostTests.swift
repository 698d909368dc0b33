import GatewayTestSupport
import MatrixModel
import MultiRaft
import Primitives
import Projections
import Testing

/// Tests the number of log entries that requests for many users or rooms cause.
@Suite("Log entries of a request")
struct EntryCostTests {
    private func entries(
        _ server: TestServer,
        _ body: () async throws -> Void
    ) async throws -> Int {
        try await server.settle()
        let before = server.positions()
        try await body()
        try await server.settle()
        return server.positions().reduce(0) { $0 + Int($1.value.raw - (before[$1.key]?.raw ?? 0)) }
    }

    @Test("A claim and a to-device message take one entry for each partition, and a retry none")
    func keys() async throws {
        try await TestServer.run { server in
            var users: [(user: TestUser, device: String)] = []
            for number in 0..<8 {
                let user = try await server.user("u\(number)")
                try await user.upload(["\(number)"]).expect(200)
                users.append((user, try await user.device))
            }
            let sender = users[0].user
            let partitions = Set(users.map { server.node.map.partition(of: $0.user.id) }).count
            func object(_ value: String) -> String {
                users.map { #""\#($0.user.id)":{"\#($0.device)":\#(value)}"# }.joined(
                    separator: ","
                )
            }
            let claim = try await entries(server) {
                let body = #"{"one_time_keys":{\#(object(#""signed_curve25519""#))}}"#
                let keys = try await sender.post("/keys/claim", body)["one_time_keys"]
                for (number, (user, device)) in users.enumerated() {
                    let key = keys?[user.id]?[device]?.members?.first?.value
                    #expect(key?["key"]?.string == "\(number)")
                }
            }
            #expect(claim == partitions)
            for expected in [partitions, 0] {
                let count = try await entries(server) {
                    try await sender.put("/sendToDevice/t/1", #"{"messages":{\#(object("{}"))}}"#)
                }
                #expect(count == expected)
            }
            for (user, _) in users {
                #expect(try await user.get("/sync")["to_device"]?["events"]?.elements?.count == 1)
            }
        }
    }

    @Test("A new device and a display name take entries for each partition, and a read marker two")
    func rooms() async throws {
        try await TestServer.run { server in
            let alice = try await server.user("alice")
            var rooms: [String] = []
            for _ in 0..<8 { rooms.append(try await alice.createRoom()) }
            let partitions = Set(rooms.map { server.node.map.partition(of: $0) }).count
            let device = try await entries(server) { try await alice.publish().expect(200) }
            #expect(device == 1 + partitions)
            let name = try await entries(server) {
                try await alice.put("/profile/\(alice.id)/displayname", #"{"displayname":"A"}"#)
            }
            #expect(name == 1 + 2 * partitions)
            let event = try await alice.say("a", in: rooms[0])
            let marker = try await entries(server) {
                let body = #"{"m.read":"\#(event)","m.fully_read":"\#(event)"}"#
                try await alice.post("/rooms/\(rooms[0])/read_markers", body)
            }
            #expect(marker == 2)
        }
    }
}
