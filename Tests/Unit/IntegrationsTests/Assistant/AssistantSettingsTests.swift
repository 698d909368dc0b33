import Integrations
import MatrixModel
import Testing

/// Tests the validation and the stored form of an assistant's settings.
@Suite("Assistant settings")
struct AssistantSettingsTests {
    @Test("Settings survive storage, and their rights do not show the key")
    func roundTrip() throws {
        var settings = AssistantSettings(url: "http://127.0.0.1:8080/v1/", model: "m")
        (settings.key, settings.instructions) = ("secret", "Be brief.")
        (settings.dailyRequests, settings.timeoutSeconds) = (7, 9)
        #expect(try AssistantSettings(settings.json()) == settings)
        #expect(!settings.rights.joined().contains("secret"))
    }

    @Test(
        "An invalid setting is rejected",
        arguments: [
            ("url", "ftp://h"), ("url", "https://user:password@h"), ("url", "https://h/?key=1"),
            ("model", ""), ("key", "a\r\nHost: b"), ("daily_requests", 0), ("timeout_seconds", 301),
        ] as [(String, JSONValue)]
    )
    func invalid(name: String, value: JSONValue) throws {
        var json = try AssistantSettings(url: "https://h", model: "m").json()
        json[name] = .some(value)
        #expect(throws: MatrixError.self) { try AssistantSettings(json) }
    }
}
