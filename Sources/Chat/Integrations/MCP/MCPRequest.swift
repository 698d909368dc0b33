package import MatrixModel

/// A JSON-RPC error, with the HTTP status that the Streamable HTTP transport assigns to it.
package struct RPCError: Error, Sendable {
    package let code: Int64
    package let message: String
    package var status = 400
    package var data: JSONValue?

    static func invalidRequest(_ message: String) -> Self { Self(code: -32_600, message: message) }

    var json: JSONValue {
        var error: JSONValue = ["code": .integer(code), "message": .string(message)]
        error["data"] = data
        return error
    }
}

/// One JSON-RPC message of the Model Context Protocol (MCP).
///
/// - SeeAlso: <https://modelcontextprotocol.io/specification/2026-07-28/basic/transports>
package struct MCPRequest: Sendable {
    /// The revision without a handshake, in which every request states its version.
    package static let statelessVersion = "2026-07-28"
    /// The revisions that begin with `initialize`, newest first. The server keeps no session.
    package static let handshakeVersions = ["2025-11-25", "2025-06-18", "2025-03-26"]
    static let versions = JSONValue.array(
        ([statelessVersion] + handshakeVersions).map { .string($0) }
    )
    static let limits = JSONLimits(bytes: 64 << 10, depth: 16, values: 2_000)

    /// Nil for a notification.
    package let id: JSONValue?
    package let method: String
    package let parameters: JSONValue

    package init(parsing body: [UInt8]) throws(RPCError) {
        guard let message = try? JSONValue(parsing: body, limits: Self.limits) else {
            throw RPCError(code: -32_700, message: "The body is not JSON or is too complex.")
        }
        guard message["jsonrpc"]?.string == "2.0", let method = message["method"]?.string else {
            throw .invalidRequest("The body must be one JSON-RPC 2.0 request or notification.")
        }
        self.method = method
        id = message["id"]
        parameters = message["params"] ?? .object([])
        if let id, id.string == nil, id.integer == nil {
            throw .invalidRequest("The id must be a string or an integer.")
        }
        guard parameters.members != nil else { throw .invalidRequest("params must be an object.") }
    }

    /// Checks the protocol version, and that the headers agree with the body. A proxy may have
    /// authorized the request by its headers alone.
    ///
    /// - Returns: Whether the request uses `statelessVersion`.
    package func checkHeaders(
        version: String?,
        method: String?,
        name: String?
    ) throws(RPCError) -> Bool {
        let stated = parameters["_meta"]?["io.modelcontextprotocol/protocolVersion"]?.string
        let isStateless = (stated ?? version) == Self.statelessVersion
        let pairs = [
            (version, stated ?? (isStateless ? nil : version)), (method, self.method),
            (name, self.method == "tools/call" ? parameters["name"]?.string : name),
        ]
        for (header, value) in pairs where header != value && (isStateless || header != nil) {
            throw RPCError(
                code: -32_020,
                message: "The headers MCP-Protocol-Version, Mcp-Method and Mcp-Name must match "
                    + "the body."
            )
        }
        if let requested = stated ?? version, !isStateless,
            !Self.handshakeVersions.contains(requested)
        {
            throw RPCError(
                code: -32_022,
                message: "The protocol version is not supported.",
                data: ["supported": Self.versions, "requested": .string(requested)]
            )
        }
        return isStateless
    }
}
