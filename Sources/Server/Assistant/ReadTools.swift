import MatrixModel
import Platform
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
        definition("search_messages", "Find messages that contain all words.", required: ["query"]),
        definition(
            "read_messages",
            "Read the latest messages of a room or thread, newest first.",
            required: ["room_id"],
            optional: ["thread_id"]
        ),
    ]

    let reading: ReadService
    let requester: Requester

    /// Returns nil if the call is invalid or the user may not read the room.
    func run(_ call: ChatCompletion.ToolCall) async throws -> [PromptRecord]? {
        let arguments = try? JSONValue(parsing: Array(call.arguments.utf8), limits: JSONLimits())
        let view = try await reading.latestOfAll(.confirmedIfReachable)
        do {
            switch call.name {
            case "list_rooms": return try rooms(in: view)
            case "search_messages":
                guard let query = arguments?["query"]?.string else { return nil }
                return try await search(for: query, in: view)
            case "read_messages":
                guard let roomID = arguments?["room_id"]?.string.flatMap({ RoomID($0) }) else {
                    return nil
                }
                let messages = try view.conversation(
                    in: roomID,
                    thread: arguments?["thread_id"]?.string.flatMap { EventID($0) },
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
        return joined.prefix(Self.roomsMax).map { roomID in
            let content = try? view.stateEvent(
                roomID: roomID,
                type: "m.room.name",
                stateKey: "",
                format: nil,
                by: requester
            )
            let name = content.flatMap { try? JSONValue(parsing: $0)["name"]?.string }
            return [("room_id", roomID.raw), ("name", name)]
        }
    }

    private func search(for query: String, in view: ReadView) async throws -> [PromptRecord] {
        let criteria: JSONValue = ["search_term": .string(query), "keys": ["content.body"]]
        let request = try SearchRequest(
            parsing: JSONDocument(parsing: criteria.serialized()).root,
            nextBatch: nil
        )
        let response = try JSONValue(parsing: await view.search(request, by: requester))
        return (response["results"]?.elements ?? []).compactMap { $0["result"] }.map { event in
            let edit = event["unsigned"]?["m.relations"]?["m.replace"]?["content"]
            let content = edit?["m.new_content"] ?? event["content"]
            let time = UInt64(clamping: event["origin_server_ts"]?.integer ?? 0)
            return [
                ("room_id", event["room_id"]?.string),
                ("thread_id", event["content"]?.threadRoot?.raw),
                ("sender", event["sender"]?.string),
                ("time", readableUTC(WallTime(milliseconds: time))),
                ("text", content?["body"]?.string),
            ]
        }
    }

    private static func definition(
        _ name: String,
        _ description: String,
        required: [String],
        optional: [String] = []
    ) -> JSONValue {
        let properties = (required + optional).map { JSONValue.Member($0, ["type": "string"]) }
        let parameters: JSONValue = [
            "type": "object", "properties": .object(properties),
            "required": .array(required.map { .string($0) }),
        ]
        let function: JSONValue = [
            "name": .string(name), "description": .string(description), "parameters": parameters,
        ]
        return ["type": "function", "function": function]
    }
}
