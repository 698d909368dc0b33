import Agents
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The tools that the model can call in a user's private room. They only read, and they use the
/// same queries and rights as the user's own client.
struct ReadTools {
    private static let roomsMax = 100
    private static let messagesMax = 30

    /// The tools in the format of the chat completions API.
    static let definitions: JSONValue = [
        definition("list_rooms", "List the user's rooms.", required: []),
        definition("search_messages", "Find messages that contain all words.", required: [.query]),
        definition(
            "read_messages",
            "Read the latest messages of a room or thread, newest first.",
            required: [.room],
            optional: [.thread]
        ),
    ]

    let gateway: Gateway
    let requester: Requester

    /// Returns nil if the call is invalid, the user may not read the room, or a detection throttles
    /// the user.
    func run(_ call: ChatCompletion.ToolCall) async throws -> [PromptRecord]? {
        let arguments = ToolArguments(
            try? JSONValue(parsing: Array(call.arguments.utf8), limits: JSONLimits())
        )
        let view = try await gateway.reading.latestOfAll(.confirmedIfReachable)
        do {
            switch call.name {
            case "list_rooms": return try rooms(in: view)
            case "search_messages":
                return try await search(for: arguments.required(.query) { $0 }, in: view)
            case "read_messages":
                try gateway.checkThrottle(of: .historyBytes, for: requester.userID)
                let messages = try view.conversation(
                    in: arguments.required(.room) { RoomID($0) },
                    // Models often fill an optional argument with a placeholder.
                    thread: try? arguments.optional(.thread) { EventID($0) },
                    limit: Self.messagesMax,
                    by: requester
                )
                record(messages)
                return messages.map { $0.record + [("thread_id", $0.threadRoot?.raw)] }
            default: return nil
            }
        } catch let error as MatrixError where error.status < 500 {
            return nil
        }
    }

    private func rooms(in view: ReadView) throws -> [PromptRecord] {
        let joined = try view.account(requester.userID)?.roomsJoined() ?? []
        return joined.prefix(Self.roomsMax).map {
            [("room_id", $0.raw), ("name", view.name(of: $0, by: requester))]
        }
    }

    private func search(for query: String, in view: ReadView) async throws -> [PromptRecord] {
        try gateway.checkThrottle(of: .historyBytes, for: requester.userID)
        let found = try await view.messages(matching: query, in: nil, by: requester)
        record(found.map(\.message))
        return found.map { roomID, message in
            [("room_id", roomID.raw), ("thread_id", message.threadRoot?.raw)] + message.record
        }
    }

    private func record(_ messages: [TextMessage]) {
        let bytes = messages.reduce(0) { $0 + $1.body.utf8.count }
        gateway.recordHistory(bytes: bytes, for: requester.userID)
    }

    private static func definition(
        _ name: String,
        _ description: String,
        required: [ToolArguments.Name],
        optional: [ToolArguments.Name] = []
    ) -> JSONValue {
        let parameters = ToolArguments.schema(required: required, optional: optional)
        let function: JSONValue = [
            "name": .string(name), "description": .string(description), "parameters": parameters,
        ]
        return ["type": "function", "function": function]
    }
}
