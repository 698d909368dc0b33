import Configuration
import Testing

/// Tests that test-only settings are absent from the default file and can only shorten intervals.
@Suite("Test-only settings")
struct TestingSettingTests {
    private func load(_ key: String, _ value: Int) throws -> Configuration {
        try Configuration.load(yaml: "testing: {\(key): \(value)}", named: "warbler.yaml")
    }

    @Test("The default file omits the testing section, and the defaults cause no warning")
    func hiddenByDefault() {
        #expect(!Configuration.defaultText.contains("testing"))
        #expect(Configuration().testingWarning == nil)
    }

    @Test(
        "An interval can only be shortened from its production default, and the change is visible",
        arguments: [
            ("presence_interval_milliseconds", 5_000), ("clock_check_seconds", 30),
            ("backup_retry_seconds", 10), ("alert_hold_seconds", 60),
        ]
    )
    func interval(key: String, production: Int) throws {
        #expect(try load(key, production) == Configuration())
        #expect(throws: ConfigurationErrors.self) { try load(key, production + 1) }
        #expect(throws: ConfigurationErrors.self) { try load(key, 0) }

        let shortened = try load(key, production - 1)
        #expect(shortened.testingWarning != nil)
        #expect(shortened.text(commented: false).contains("  \(key): \(production - 1)\n"))
        #expect(try Configuration.load(yaml: shortened.fileText, named: "copy") == shortened)
    }
}
