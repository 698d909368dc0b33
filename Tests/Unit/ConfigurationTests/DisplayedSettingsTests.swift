import Configuration
import Testing

@Suite("Displayed settings")
struct DisplayedSettingsTests {
    @Test(
        "The credentials, path and query of a URL are hidden",
        arguments: [
            ("https://host:8443", "https://host:8443"),
            ("https://host/hooks/secret", "https://host/[hidden]"),
            ("https://host?key=secret", "https://host/[hidden]"),
            ("https://user:sec/ret@host/", "https://[hidden]"),
        ]
    )
    func urls(url: String, shown: String) {
        var configuration = Configuration()
        configuration.calls.turnURIs = [url, "turn:plain", url]
        configuration.logging.syslogHost = url
        let settings = configuration.displayedSettings
        #expect(settings["calls.turn_uris"] == "[\"\(shown)\", \"turn:plain\", \"\(shown)\"]")
        #expect(settings["logging.syslog_host"] == "\"\(shown)\"")
    }

    @Test("The origin of a setting is the source that set it last")
    func origins() throws {
        let configuration = try Configuration.load(
            yaml: "logging: {level: debug, format: json, access_log: true}",
            named: "test",
            environment: ["WARBLER_LOGGING__LEVEL": "error", "WARBLER_LOGGING__FORMAT": "text"],
            overrides: [("logging.level", "info")]
        )
        let keys = ["logging.file", "logging.access_log", "logging.format", "logging.level"]
        #expect(keys.map(configuration.origin) == [.default, .file, .environment, .flag])
    }

    @Test(
        "A log setting that would have no effect is rejected",
        arguments: [
            "access_file: a.log", "syslog_port: 514", "syslog_host: logs, file: a.log",
            "syslog_host: logs, access_log: true, access_file: a.log",
        ]
    )
    func ineffective(settings: String) {
        #expect(throws: ConfigurationErrors.self) {
            try Configuration.load(yaml: "logging: {\(settings)}", named: "test")
        }
    }
}
