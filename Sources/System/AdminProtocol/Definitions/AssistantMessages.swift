/// The arguments of `assistant.add` and `assistant.set`. A nil value keeps the default or the
/// current value.
package struct AssistantRequest: Codable, Sendable {
    package let name: String
    /// The base URL of an OpenAI-compatible API. `assistant.add` requires it, and `assistant.set`
    /// rejects it, because a new URL would receive the stored key.
    package var url: String?
    package var model: String?
    /// The API key. An empty string removes it.
    package var key: String?
    /// The operator's instructions for the model. An empty string removes them.
    package var instructions: String?
    /// The number of questions that each user may ask per day.
    package var dailyRequests: Int64?
    package var timeoutSeconds: Int64?

    package init(name: String) { self.name = name }
}

/// The settings of an assistant, without its API key.
package struct AssistantResponse: Codable, Sendable {
    package let name: String
    package let account: String
    package let url: String
    package let model: String
    package let hasKey: Bool
    package let hasInstructions: Bool
    package let dailyRequests: Int64
    package let timeoutSeconds: Int64

    package init(
        name: String,
        account: String,
        url: String,
        model: String,
        hasKey: Bool,
        hasInstructions: Bool,
        dailyRequests: Int64,
        timeoutSeconds: Int64
    ) {
        (self.name, self.account, self.url, self.model) = (name, account, url, model)
        (self.hasKey, self.hasInstructions) = (hasKey, hasInstructions)
        (self.dailyRequests, self.timeoutSeconds) = (dailyRequests, timeoutSeconds)
    }
}
