extension Configuration {
    /// The settings of the MCP endpoint.
    package struct MCP: Sendable, Equatable {
        package var isEnabled = false
    }
}

extension ConfigurationSchema {
    static let mcp = Section(
        name: "mcp",
        documentation: "The Model Context Protocol (MCP) endpoint for AI agents.",
        settings: [
            .flag(
                "mcp.enabled",
                \.mcp.isEnabled,
                """
                Whether users can connect AI agents to `/_warbler/mcp`. An agent can use only the
                rooms and permissions that its user selects. The endpoint requires the login page
                (`server.public_base_url`). Use the same value on every node.
                """
            )
        ]
    )
}
