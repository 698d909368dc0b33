import Egress
import MatrixModel

/// A failed model call. It contains no part of the prompt, the response or the API key.
enum ModelFailure: Error, CustomStringConvertible {
    case timedOut
    case unavailable(reason: String)

    var description: String {
        switch self {
        case .timedOut: "the language model did not answer within the assistant's timeout"
        case .unavailable(let reason): "the language model is not available: \(reason)"
        }
    }

    /// The reply to the user who asked.
    var notice: String {
        switch self {
        case .timedOut: "The language model did not answer in time. Try again later."
        case .unavailable: "The language model is not available. Try again later."
        }
    }
}

/// One response of an OpenAI-compatible chat completions endpoint.
struct ChatCompletion {
    /// A request of the model to run a tool.
    struct ToolCall {
        let id: String
        let name: String
        /// A JSON object as text.
        let arguments: String
    }

    private static let responseBytesMax = 256 << 10
    private static let answerTokensMax: Int64 = 1_024
    private static let toolCallsMax = 4

    let text: String
    let toolCalls: [ToolCall]

    /// Calls the model once.
    ///
    /// - Throws: `ModelFailure`, or `CancellationError` if the task is cancelled or the node stops.
    static func request(
        _ messages: [JSONValue],
        tools: JSONValue?,
        timeoutMilliseconds: Int,
        _ settings: AssistantSettings,
        _ client: EgressClient
    ) async throws -> ChatCompletion {
        var body: JSONValue = [
            "model": .string(settings.model), "messages": .array(messages),
            "max_tokens": .integer(answerTokensMax), "stream": false,
        ]
        if let tools { body["tools"] = tools }
        var request = EgressRequest(
            .post(body.serialized(), type: "application/json"),
            try settings.endpoint()
        )
        if !settings.key.isEmpty { request.headers = [("Authorization", "Bearer \(settings.key)")] }
        // An administrator chose the URL, and a self-hosted model usually has a private address.
        request.allowsPrivateAddress = true
        request.isHostConfigured = true
        request.timeoutMilliseconds = timeoutMilliseconds
        request.responseBytesMax = responseBytesMax
        let response: EgressResponse
        do throws(EgressFailure) { response = try await client.call(request) } catch {
            switch error {
            case .cancelled, .stopped: throw CancellationError()
            case .timedOut: throw ModelFailure.timedOut
            default: throw ModelFailure.unavailable(reason: error.description)
            }
        }
        return try ChatCompletion(response)
    }

    private init(_ response: EgressResponse) throws(ModelFailure) {
        guard response.status == 200 else {
            throw .unavailable(reason: "it returned HTTP status \(response.status)")
        }
        guard let json = try? JSONValue(parsing: response.body, limits: JSONLimits()),
            let message = json["choices"]?.elements?.first?["message"]
        else { throw .unavailable(reason: "its response is not a chat completion") }
        text = message["content"]?.string ?? ""
        toolCalls = (message["tool_calls"]?.elements ?? []).prefix(Self.toolCallsMax).map { call in
            ToolCall(
                id: (call["id"]?.string ?? "").truncated(toBytes: 256),
                name: (call["function"]?["name"]?.string ?? "").truncated(toBytes: 256),
                arguments: (call["function"]?["arguments"]?.string ?? "").truncated(toBytes: 2_048)
            )
        }
    }

    /// The message that repeats the tool calls in the next request.
    var toolCallMessage: JSONValue {
        let calls = toolCalls.map { call -> JSONValue in
            [
                "id": .string(call.id), "type": "function",
                "function": ["name": .string(call.name), "arguments": .string(call.arguments)],
            ]
        }
        return ["role": "assistant", "content": "", "tool_calls": .array(calls)]
    }
}
