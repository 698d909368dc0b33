package import Homeserver
package import MatrixModel
package import Primitives

/// The actions that a user permits an AI agent.
package struct AgentScopes: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let read = AgentScopes(rawValue: 1)
    /// The agent can propose messages, which are sent after the user approves them.
    package static let propose = AgentScopes(rawValue: 2)
    /// The agent can send messages without approval.
    package static let write = AgentScopes(rawValue: 4)

    /// Every scope with its OAuth scope token.
    package static let known: [(scope: AgentScopes, name: String)] = [
        (.read, "chat:read"), (.propose, "chat:propose"), (.write, "chat:write"),
    ]

    /// The OAuth scope tokens.
    package var names: [String] { Self.known.filter { contains($0.scope) }.map(\.name) }
}

/// A user's permission for an AI agent to use some rooms through the MCP endpoint.
package struct AgentGrant: Sendable {
    package static let roomsMax = 100

    package let id: AgentGrantID
    package let userID: UserID
    /// The name that the agent chose for itself. It is not verified.
    package let clientName: String
    package let scopes: AgentScopes
    package let rooms: [RoomID]
    package let expiresAt: WallTime

    package init(
        id: AgentGrantID,
        userID: UserID,
        clientName: String,
        scopes: AgentScopes,
        rooms: [RoomID],
        expiresAt: WallTime
    ) {
        self.id = id
        self.userID = userID
        self.clientName = clientName
        self.scopes = scopes
        self.rooms = rooms
        self.expiresAt = expiresAt
    }

    /// The fields that are stored in encrypted form.
    var content: [UInt8] {
        var writer = ByteWriter(reserving: 256)
        writer.string(clientName)
        writer.u8(scopes.rawValue)
        writer.varint(rooms.count)
        for roomID in rooms { writer.string(roomID) }
        return writer.bytes
    }

    init(_ stored: AgentGrantsRow.Grant, of userID: UserID, content: [UInt8]) throws {
        var reader = ByteReader(content)
        id = stored.id
        self.userID = userID
        clientName = try reader.string()
        scopes = AgentScopes(rawValue: try reader.u8())
        rooms = try reader.list(limit: Self.roomsMax) { reader throws(DecodeError) -> RoomID in
            try reader.string()
        }
        expiresAt = stored.validity.expiresAt
    }
}
