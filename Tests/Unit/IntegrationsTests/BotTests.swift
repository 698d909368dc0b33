import GatewayCore
import GatewayTestSupport
import Homeserver
import Integrations
import MatrixModel
import Primitives
import Queries
import Testing

/// Tests which rooms the bot of an integration can join, and when it can send messages.
@Suite("Bots")
struct BotTests {
    private let text: JSONValue = ["msgtype": "m.notice", "body": "hello"]

    private func add(
        _ name: String,
        _ kind: IntegrationKind = .incomingWebhook,
        to gateway: Gateway
    ) async throws -> Integration {
        try await BotAccounts(gateway).addIntegration(
            kind,
            id: BotAccounts(gateway).newIntegrationID(),
            name: name,
            displayName: nil,
            owner: "unix:root",
            tokenMAC: [],
            settings: ["secret": "planted-secret"]
        )
    }

    @Test("An integration never uses an existing account, and stores its settings encrypted")
    func creation() async throws {
        try await TestServer.run { server in
            let gateway = server.gateway
            _ = try await server.user("anna")
            let error = await #expect(throws: MatrixError.self) {
                try await add("anna", to: gateway)
            }
            #expect(error?.code == .userInUse)
            #expect(gateway.integrations.all.isEmpty)
            let bot = try await add("bot", to: gateway)
            #expect(gateway.integrations.all.map(\.settings) == [bot.settings])
            #expect(bot.row.encryptedSettings.firstRange(of: Array("planted".utf8)) == nil)
        }
    }

    @Test("A bot needs an invitation to a private room, and after a kick from a public room")
    func joining() async throws {
        try await TestServer.run { server in
            let gateway = server.gateway
            let anna = try await server.user("anna")
            let bot = try await add("bot", to: gateway)
            let target = #"{"user_id":"\#(bot.row.account)"}"#
            let closed = RoomID(trusted: try await anna.createRoom())
            #expect(try await !Bots(gateway).join(closed, as: bot))
            await #expect(throws: MatrixError.botNotInRoom) {
                try await Bots(gateway).send(text, to: closed, as: bot, id: nil)
            }
            try await anna.post("/rooms/\(closed)/invite", target)
            #expect(try await Bots(gateway).join(closed, as: bot))
            #expect(try await Bots(gateway).join(closed, as: bot))

            let open = RoomID(trusted: try await anna.createRoom(#"{"preset":"public_chat"}"#))
            #expect(try await Bots(gateway).join(open, as: bot))
            try await anna.post("/rooms/\(open)/kick", target)
            #expect(try await !Bots(gateway).join(open, as: bot))
        }
    }

    @Test("A bot sends once per command ID, and to an encrypted room only on request")
    func sending() async throws {
        try await TestServer.run { server in
            let gateway = server.gateway
            let anna = try await server.user("anna")
            let bot = try await add("bot", to: gateway)
            let room = RoomID(trusted: try await anna.createRoom(#"{"preset":"public_chat"}"#))
            try await Bots(gateway).join(room, as: bot)
            let id = CommandID(of: [1])
            let first = try await Bots(gateway).send(text, to: room, as: bot, id: id)
            #expect(try await Bots(gateway).send(text, to: room, as: bot, id: id) == first)
            try await anna.put(
                "/rooms/\(room)/state/m.room.encryption/",
                #"{"algorithm":"m.megolm.v1.aes-sha2"}"#
            )
            await #expect(throws: MatrixError.roomIsEncrypted) {
                try await Bots(gateway).send(text, to: room, as: bot, id: nil)
            }
            try await Bots(gateway).send(text, to: room, as: bot, id: nil, inEncryptedRoom: true)
        }
    }

    @Test("A stop affects only agents, and a pause or a removal affects only one integration")
    func control() async throws {
        try await TestServer.run { server in
            let gateway = server.gateway
            let anna = try await server.user("anna")
            let agent = try await add("agent", .assistant, to: gateway)
            let hook = try await add("hook", to: gateway)
            let room = RoomID(trusted: try await anna.createRoom(#"{"preset":"public_chat"}"#))
            for bot in [agent, hook] { try await Bots(gateway).join(room, as: bot) }

            func expectActive(_ expected: [Bool]) async throws {
                #expect(gateway.integrations.all.map(\.isActive) == expected)
                for (bot, isActive) in zip([agent, hook], expected) {
                    do {
                        try await Bots(gateway).send(text, to: room, as: bot, id: nil)
                        #expect(isActive)
                    } catch let error as MatrixError {
                        #expect(!isActive && error == .integrationInactive)
                    }
                }
            }
            try await expectActive([true, true])
            try await IntegrationStore(gateway).setAgentsStopped(true)
            try await expectActive([false, true])
            try await IntegrationStore(gateway).updateIntegration(hook.id) { row, _ in
                row.isPaused = true
            }
            try await IntegrationStore(gateway).setAgentsStopped(false)
            try await expectActive([true, false])

            try await BotAccounts(gateway).removeIntegration(hook.id)
            try await expectActive([true])
            #expect(try await gateway.account(hook.row.account)?.isDeactivated == true)
        }
    }
}
