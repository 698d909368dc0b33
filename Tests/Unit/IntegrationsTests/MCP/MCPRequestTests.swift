import Integrations
import MatrixModel
import Testing

/// Tests the parsing of MCP messages and the validation of their headers.
@Suite("MCP requests")
struct MCPRequestTests {
    private func call(version: String?) throws -> MCPRequest {
        var parameters: JSONValue = ["name": "list_rooms"]
        parameters["_meta"] = version.map {
            ["io.modelcontextprotocol/protocolVersion": .string($0)]
        }
        let body: JSONValue = [
            "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": parameters,
        ]
        return try MCPRequest(parsing: body.serialized())
    }

    @Test(
        "A body that is not one JSON-RPC message is rejected",
        arguments: [
            ("{", -32_700), ("[]", -32_600), (#"{"id":1,"method":"ping"}"#, -32_600),
            (#"{"jsonrpc":"2.0","id":null,"method":"ping"}"#, -32_600),
            (#"{"jsonrpc":"2.0","id":1,"method":"ping","params":[]}"#, -32_600),
        ] as [(String, Int64)]
    )
    func malformed(body: String, code: Int64) {
        let error = #expect(throws: RPCError.self) { try MCPRequest(parsing: Array(body.utf8)) }
        #expect(error?.code == code)
    }

    @Test("A stateless request needs all three headers, and each must match the body")
    func stateless() throws {
        let request = try call(version: MCPRequest.statelessVersion)
        let valid: [String?] = [MCPRequest.statelessVersion, "tools/call", "list_rooms"]
        #expect(try request.checkHeaders(version: valid[0], method: valid[1], name: valid[2]))
        for index in valid.indices {
            for wrong in [nil, "other"] {
                var headers = valid
                headers[index] = wrong
                let error = #expect(throws: RPCError.self) {
                    try request.checkHeaders(
                        version: headers[0],
                        method: headers[1],
                        name: headers[2]
                    )
                }
                #expect(error?.code == -32_020)
            }
        }
    }

    @Test("A request of an earlier revision needs no headers, but a wrong header is rejected")
    func handshake() throws {
        let request = try call(version: nil)
        #expect(try !request.checkHeaders(version: nil, method: nil, name: nil))
        #expect(try !request.checkHeaders(version: "2025-11-25", method: nil, name: nil))
        #expect(throws: RPCError.self) {
            try request.checkHeaders(version: "2025-11-25", method: nil, name: "send_message")
        }
    }

    @Test("An unknown protocol version is rejected with the list of supported versions")
    func unknownVersion() throws {
        let request = try call(version: "2099-01-01")
        let error = #expect(throws: RPCError.self) {
            try request.checkHeaders(
                version: "2099-01-01",
                method: "tools/call",
                name: "list_rooms"
            )
        }
        #expect(error?.code == -32_022)
        #expect(error?.data?["supported"]?.elements?.first?.string == MCPRequest.statelessVersion)
    }
}
