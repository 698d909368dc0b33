import Accounts
import MatrixModel

/// The tools that the MCP endpoint offers.
enum Tool: String, CaseIterable {
    case listRooms = "list_rooms"
    case readMessages = "read_messages"
    case readThread = "read_thread"
    case searchMessages = "search_messages"
    case findPeople = "find_people"
    case sendMessage = "send_message"

    /// The tool's entry in the result of `tools/list`.
    var definition: JSONValue {
        let (description, required, optional) = signature
        let properties = (required + optional).map { JSONValue.Member($0.rawValue, $0.schema) }
        let schema: JSONValue = [
            "type": "object", "properties": .object(properties),
            "required": .array(required.map { .string($0.rawValue) }),
        ]
        return [
            "name": .string(rawValue), "description": .string(description), "inputSchema": schema,
            "annotations": ["readOnlyHint": .bool(self != .sendMessage), "destructiveHint": false],
        ]
    }

    private var signature: (String, required: [ToolArguments.Name], optional: [ToolArguments.Name])
    {
        switch self {
        case .listRooms: ("List the rooms that the user has granted.", [], [])
        case .readMessages:
            ("Read the messages of a room, newest first.", [.room], [.limit, .before])
        case .readThread:
            ("Read the messages of a thread, newest first.", [.room, .thread], [.limit, .before])
        case .searchMessages: ("Find messages that contain all words.", [.query], [.room])
        case .findPeople: ("Find members of the granted rooms by name.", [.query], [])
        case .sendMessage:
            (
                "Send a message in the user's name. If the status is awaiting_approval, ask the "
                    + "user to open approval_url within ten minutes, and do not send it again.",
                [.room, .text], [.thread]
            )
        }
    }
}

/// The arguments of one tool call. Unknown arguments are ignored.
struct ToolArguments {
    enum Name: String {
        case room = "room_id"
        case thread = "thread_id"
        case before, limit, query, text

        fileprivate var schema: JSONValue {
            let description =
                switch self {
                case .room: "A room ID from list_rooms."
                case .thread: "The event ID of the thread's first message."
                case .before: "An event ID. Only older messages are returned."
                case .limit:
                    "The number of messages, from 1 to \(limitMax). The default is \(limitDefault)."
                case .query: "The words to find."
                case .text: "Plain text of at most \(AgentMessage.textBytesMax) bytes."
                }
            return [
                "type": self == .limit ? "integer" : "string", "description": .string(description),
            ]
        }
    }

    private static let limitDefault: Int64 = 30
    private static let limitMax: Int64 = 100

    private let values: JSONValue?

    init(_ values: JSONValue?) { self.values = values }

    /// Returns nil if the argument is absent or null, and throws if `parse` returns nil.
    func optional<Value>(_ name: Name, _ parse: (String) -> Value?) throws(MatrixError) -> Value? {
        guard let value = values?[name.rawValue], value != .null else { return nil }
        guard let parsed = value.string.flatMap(parse) else {
            throw .invalidParam("The argument \(name.rawValue) is invalid.")
        }
        return parsed
    }

    func required<Value>(_ name: Name, _ parse: (String) -> Value?) throws(MatrixError) -> Value {
        guard let value = try optional(name, parse) else {
            throw .invalidParam("The argument \(name.rawValue) is missing.")
        }
        return value
    }

    func limit() throws(MatrixError) -> Int {
        guard let value = values?[Name.limit.rawValue], value != .null else {
            return Int(Self.limitDefault)
        }
        guard let limit = value.integer, limit >= 1 else {
            throw .invalidParam("The argument limit must be a positive integer.")
        }
        return Int(min(limit, Self.limitMax))
    }
}
