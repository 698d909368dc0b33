import Accounts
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

    let reading: ReadService
    let requester: Requester

    /// Returns nil if the call is invalid or the user may not read the room.
    func run(_ call: ChatCompletion.ToolCall) async throws -> [PromptRecord]? {
        let arguments = ToolArguments(
            try? JSONValue(parsing: Array(call.arguments.utf8), limits: JSONLimits())
        )
        let view = try await reading.latestOfAll(.confirmedIfReachable)
        do {
            switch call.name {
            case "list_rooms": return try rooms(in: view)
            case "search_messages":
                return try await search(for: arguments.required(.query) { $0 }, in: view)
            case "read_messages":
                let messages = try view.conversation(
                    in: arguments.required(.room) { RoomID($0) },
                    // Models often fill an optional argument with a placeholder.
                    thread: try? arguments.optional(.thread) { EventID($0) },
                    limit: Self.messagesMax,
                    by: requester
                )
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
        try await view.messages(matching: query, in: nil, by: requester).map { roomID, message in
            [("room_id", roomID.raw), ("thread_id", message.threadRoot?.raw)] + message.record
        }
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
