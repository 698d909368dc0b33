import Egress
package import MatrixModel
import Primitives

/// The settings of an assistant, which are stored encrypted with its integration.
package struct AssistantSettings: Equatable, Sendable {
    /// The base URL of an OpenAI-compatible API.
    package let url: String
    package var model: String
    /// The API key, or an empty string if the API needs none.
    package var key = ""
    /// The operator's instructions, which follow the built-in system prompt.
    package var instructions = ""
    /// The number of questions that each user may ask per day.
    package var dailyRequests: Int64 = 100
    /// The time limit for all model calls of one question.
    package var timeoutSeconds: Int64 = 30

    package init(url: String, model: String) {
        self.url = url
        self.model = model
    }

    package init(_ json: JSONValue) throws(MatrixError) {
        url = json["url"]?.string ?? ""
        model = json["model"]?.string ?? ""
        key = json["key"]?.string ?? key
        instructions = json["instructions"]?.string ?? instructions
        dailyRequests = json["daily_requests"]?.integer ?? dailyRequests
        timeoutSeconds = json["timeout_seconds"]?.integer ?? timeoutSeconds
        try validate()
    }

    /// Returns the stored form, or throws if a setting is invalid.
    package func json() throws(MatrixError) -> JSONValue {
        try validate()
        return [
            "url": .string(url), "model": .string(model), "key": .string(key),
            "instructions": .string(instructions), "daily_requests": .integer(dailyRequests),
            "timeout_seconds": .integer(timeoutSeconds),
        ]
    }

    /// What the assistant can read and do, in sentences for administrators.
    package var rights: [String] {
        [
            "Sends questions and their context to the model \(model) at \(url)",
            "Reads a room or thread to which it was invited when a member mentions it",
            "In a user's private room, searches and reads the history that this user may read",
            "Replies to at most \(dailyRequests) questions per user and day",
        ]
    }

    /// Returns the URL of the chat completions endpoint.
    func endpoint() throws(MatrixError) -> NetworkURL {
        let base = NetworkURL(base: url)?.base ?? ""
        let path = base.hasSuffix("/v1") ? "/chat/completions" : "/v1/chat/completions"
        guard let endpoint = NetworkURL(base + path)
        else {
            throw .invalidParam(
                "The URL of the model is invalid. Use an HTTP or HTTPS URL without a user name "
                    + "and a query, such as http://127.0.0.1:8080."
            )
        }
        return endpoint
    }

    private func validate() throws(MatrixError) {
        func require(_ isValid: Bool, _ message: String) throws(MatrixError) {
            guard isValid else { throw .invalidParam(message) }
        }
        _ = try endpoint()
        try require(
            (1...256).contains(model.utf8.count),
            "The model name must have 1 to 256 bytes."
        )
        try require(
            key.utf8.count <= 4_096 && key.utf8.allSatisfy { (0x21...0x7E).contains($0) },
            "The API key must be one line of at most 4,096 ASCII characters without spaces."
        )
        try require(
            instructions.utf8.count <= 8_000,
            "The instructions must not be longer than 8,000 bytes."
        )
        try require(
            (1...100_000).contains(dailyRequests),
            "The number of daily requests must be from 1 to 100,000."
        )
        try require((1...300).contains(timeoutSeconds), "The timeout must be 1 to 300 seconds.")
    }
}
