import AdminProtocol
import Foundation
import MatrixModel
import Primitives
import Synchronization
import Testing

/// Tests of the JSON encoding of admin values and messages.
@Suite("Admin protocol JSON")
struct JSONValueTests {
    @Test(
        "A value survives a round trip through compact and indented JSON",
        arguments: [
            JSONValue.null, true, 0, -5, .double(1.5), "", "a\"\\\n\u{1}ä𝄞\u{7F}", [],
            [1, [2, nil]],
            .object([]), ["a": ["b": [1, 2]], "a b": "c"], .integer(.max), .integer(.min),
        ]
    )
    func roundTrip(value: JSONValue) throws {
        #expect(try JSONValue(adminText: value.json()) == value)
        #expect(try JSONValue(adminText: value.json(indented: true)) == value)
        #expect(!value.json().contains("\n"))
    }

    @Test(
        "The parser decodes JSON escape sequences, including surrogate pairs",
        arguments: [
            (#""\u0041\n\/""#, "A\n/"), (#""\ud834\udd1e""#, "𝄞"),
            (#""\b\f\r\t""#, "\u{8}\u{C}\r\t"),
        ]
    )
    func escapes(text: String, value: String) throws {
        #expect(try JSONValue(adminText: text) == .string(value))
    }

    @Test(
        "The parser rejects invalid or too deeply nested JSON",
        arguments: [
            "", "{", "[1,]", "{\"a\"}", "{\"a\":1,}", "tru", "1 2", "\"a", "\"\\x\"", "\"\\ud800\"",
            "\"\\ud800\\u0041\"", "-", "\"\u{1}\"", "{a:1}", "\"\\u12", "\"\\u+123\"", "nan",
            String(repeating: "[", count: 100),
        ]
    )
    func refused(text: String) {
        #expect(throws: AdminParseError.self) { try JSONValue(adminText: text) }
    }

    @Test("A duplicate key is rejected in a request and preserved in order in a reply")
    func duplicateKeys() throws {
        let value: JSONValue = ["b": 1, "a": 2, "b": 3]
        let request = AdminRequest(command: "status", arguments: value)
        #expect(throws: AdminParseError.self) { try AdminRequest(line: Array(request.line.utf8)) }
        #expect(try AdminReply(line: Array(AdminReply.result(value).line.utf8)) == .result(value))
    }

    @Test("The size limits for Matrix requests do not apply to an admin value")
    func largeValue() throws {
        let value = JSONValue.array(Array(repeating: "abc", count: 250_001))
        #expect(try JSONValue(adminText: value.json()).elements?.count == 250_001)
    }

    @Test("Requests and replies survive a round trip, and malformed requests are rejected")
    func messages() throws {
        let request = AdminRequest(command: "user.create", arguments: ["name": "alice"])
        #expect(try AdminRequest(line: Array(request.line.utf8)) == request)
        let replies: [AdminReply] = [
            .progress(["records": 3]), .result(["user_id": "@a:b"]), .result(nil),
            .failure(AdminFailure(.adminArgument, "no")),
        ]
        for reply in replies { #expect(try AdminReply(line: Array(reply.line.utf8)) == reply) }
        for line in ["{}", "[]", "{\"command\":1}", "{\"command\":\"a\",\"arguments\":[]}"] {
            #expect(throws: AdminParseError.self) { try AdminRequest(line: Array(line.utf8)) }
        }
    }
}

@Suite("Admin socket")
struct AdminSocketTests {
    private func path() -> String {
        NSTemporaryDirectory() + "/w\(UUID().uuidString.prefix(8)).sock"
    }

    @Test("A client receives the progress lines and then the result of its request")
    func progressAndResult() throws {
        let path = path()
        let server = try AdminSocketServer(path: path) { request, progress in
            progress(["step": 1])
            progress(["step": 2])
            return ["echo": .string(request.command), "arguments": request.arguments]
        }
        server.start()
        defer { server.stop() }
        var steps: [JSONValue] = []
        let response = try AdminClient(socketPath: path).call(
            AdminRequest(command: "status", arguments: ["x": 1])
        ) { steps.append($0) }
        #expect(response["echo"]?.string == "status")
        #expect(response["arguments"] == ["x": 1])
        #expect(steps == [["step": 1], ["step": 2]])
    }

    @Test("A client reads a response that exceeds the size limit for requests")
    func longResponse() throws {
        let path = path()
        let long = JSONValue.string(String(repeating: "𝄞", count: 5 << 20))
        let server = try AdminSocketServer(path: path) { _, _ in long }
        server.start()
        defer { server.stop() }
        let response = try AdminClient(socketPath: path).call(AdminRequest(command: "report.list"))
        #expect(response.string?.utf8.count == 20 << 20)
    }

    @Test("A handler's failure reaches the client with its error code")
    func failure() throws {
        let path = path()
        let server = try AdminSocketServer(path: path) {
            request,
            _ throws(AdminFailure) in throw .unknownCommand(request.command)
        }
        server.start()
        defer { server.stop() }
        do throws(AdminClient.Problem) {
            _ = try AdminClient(socketPath: path).call(AdminRequest(command: "dance"))
            Issue.record("the call went through")
        } catch {
            guard case .refused(let failure) = error else {
                Issue.record("not refused: \(error)")
                return
            }
            #expect(failure.code == "E-ADMIN-COMMAND")
        }
    }

    @Test("Each of 40 concurrent requests receives its own response")
    func manyClients() throws {
        let path = path()
        let server = try AdminSocketServer(path: path) { request, _ in request.arguments }
        server.start()
        defer { server.stop() }
        let succeeded = Mutex(0)
        DispatchQueue.concurrentPerform(iterations: 40) { number in
            let request = AdminRequest(
                command: "echo",
                arguments: ["n": .integer(Int64(number))]
            )
            let response = try? AdminClient(socketPath: path).call(request)
            if response == request.arguments { succeeded.withLock { $0 += 1 } }
        }
        #expect(succeeded.withLock(\.self) == 40)
    }

    @Test("The socket file has mode 0600 and is deleted when the server stops")
    func mode() throws {
        let path = path()
        let server = try AdminSocketServer(path: path) { _, _ in nil }
        let attributes = try FileManager.default.attributesOfItem(atPath: path)
        #expect(attributes[.posixPermissions] as? Int == 0o600)
        server.start()
        server.stop()
        #expect(!FileManager.default.fileExists(atPath: path))
    }

    @Test("A new server replaces a stale socket file but not one that is in use")
    func staleSocket() throws {
        let path = path()
        do { _ = try UnixSocket.listen(at: path) }
        #expect(FileManager.default.fileExists(atPath: path))
        let server = try AdminSocketServer(path: path) { _, _ in nil }
        server.start()
        defer { server.stop() }
        #expect(throws: SocketError.self) { try AdminSocketServer(path: path) { _, _ in nil } }
        #expect(try AdminClient(socketPath: path).call(AdminRequest(command: "x")) == .null)
    }

    @Test("A missing socket is reported as unreachable, and an overlong socket path is rejected")
    func unreachable() throws {
        do throws(AdminClient.Problem) {
            _ = try AdminClient(socketPath: path()).call(AdminRequest(command: "x"))
            Issue.record("the call went through")
        } catch {
            guard case .unreachable = error else {
                Issue.record("not unreachable: \(error)")
                return
            }
        }
        let long = "/tmp/" + String(repeating: "a", count: 200)
        #expect(throws: SocketError.self) { try AdminSocketServer(path: long) { _, _ in nil } }
    }

    @Test("A malformed request returns an error and leaves the connection usable")
    func garbage() throws {
        let path = path()
        let server = try AdminSocketServer(path: path) { _, _ in "fine" }
        server.start()
        defer { server.stop() }
        let socket = try UnixSocket.connect(to: path)
        var lines = LineReader(socket)
        try socket.send("{nonsense")
        let first = try #require(try lines.next())
        #expect(String(decoding: first, as: UTF8.self).contains("E-ADMIN-ARGUMENT"))
        try socket.send(AdminRequest(command: "x").line)
        let second = try #require(try lines.next())
        #expect(try AdminReply(line: second) == .result("fine"))
    }
}
