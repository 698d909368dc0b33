import Accounts
import AdminAPI
import AdminProtocol
import GatewayTestSupport
import HTTPService
import Logging
import MatrixModel
import Platform
import Testing

/// Tests of the endpoint that runs commands for a remote CLI.
@Suite("Remote CLI commands")
struct RemoteCommandTests {
    private let prefix = "/_matrix/client/unstable/warbler/"

    private func logIn(_ name: String, at server: TestServer) async throws -> String {
        _ = try await AccountAdministration(server.accounts)
            .create(name, password: "secret-\(name)", displayName: nil, isAdministrator: true)
        let codes = try await server.ask("POST", prefix + "device", "client_id=warbler").expect(200)
        var browser = Browser(server)
        try await browser.open(["user_code": codes["user_code"]?.string ?? ""], at: "device")
        try await browser.send(["user": name, "password": "secret-\(name)"])
        let phone = try Phone(reading: browser)
        try await browser.send(["code": phone.code()])
        try await browser.send(["answer": "allow"])
        let answer = try #require(browser.text.split(separator: "<code>").last).prefix(9)
        let fields = [
            "grant_type": "urn:ietf:params:oauth:grant-type:device_code",
            "device_code": codes["device_code"]?.string ?? "", "confirmation_code": String(answer),
        ]
        return try #require(
            try await server.ask("POST", prefix + "token", form(fields)).json["access_token"]?
                .string
        )
    }

    @Test("A user can run at most four commands at a time and does not block other users")
    func threads() async throws {
        try await TestServer.run { server in
            let (olga, otto) = (
                try await logIn("olga", at: server), try await logIn("otto", at: server)
            )
            let (began, resume) = (AsyncStream.makeStream(of: Void.self), Semaphore())
            var router = Router<HTTPRoute>()
            RemoteAdminAPI(server.accounts) { request, progress in
                if request.command != "slow", case .remote(let user, _, _) = request.caller {
                    return .result(.string(user.raw))
                }
                progress("half")
                began.continuation.yield()
                resume.wait()
                return .result("all")
            }.add(to: &router)
            let http = try HTTPServer(
                listeners: [HTTPListener(host: "127.0.0.1", port: 0)],
                router: router,
                logger: Logger(label: "test")
            )
            let (port, clients) = (try await http.start()[0].port, WorkerPool(threads: 5))
            defer { clients.stop() }
            @Sendable func ask(_ command: String, _ token: String) async -> String {
                await withCheckedContinuation { continuation in
                    clients.submit {
                        let answer = try? exchange(
                            port,
                            "POST",
                            prefix + "command",
                            AdminRequest(command: command).line,
                            token: token
                        )
                        continuation.resume(
                            returning: answer?.text.split(separator: "\n").last.map { String($0) }
                                ?? ""
                        )
                    }
                }
            }
            func line(_ result: JSONValue) -> String { AdminReply.result(result).line }
            let slow = (0..<4).map { _ in
                Task {
                    // If the command is rejected, the test must not wait for it to start.
                    defer { began.continuation.finish() }
                    return await ask("slow", olga)
                }
            }
            for await _ in began.stream.prefix(4) {}
            #expect(await ask("quick", olga).hasPrefix("429"))
            #expect(await ask("quick", otto) == "200 " + line("@otto:test.example"))
            for _ in slow { resume.signal() }
            for one in slow { #expect(await one.value == line("all")) }
            #expect(await ask("quick", olga) == "200 " + line("@olga:test.example"))
            await http.stop(withinMilliseconds: 500)
        }
    }
}
