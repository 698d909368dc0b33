import Configuration
import Testing

/// Tests the YAML reader through the configuration loader: aliases, nulls, limits and line numbers.
@Suite("YAML reader")
struct YAMLTests {
    private func load(_ yaml: String) throws(ConfigurationErrors) -> Configuration {
        try Configuration.load(yaml: yaml, named: "f")
    }

    private func errors(_ yaml: String) -> [String] {
        do {
            _ = try load(yaml)
            return []
        } catch {
            return error.errors.map(\.description)
        }
    }

    @Test("An empty document gives the defaults", arguments: ["", "# nothing\n", "---\n", "~"])
    func empty(yaml: String) throws {
        #expect(try load(yaml) == Configuration())
    }

    @Test("An alias has the value of its anchor, and a quoted null is text")
    func values() throws {
        let configuration = try load("server: {name: &a \"null\"}\ndata: {directory: *a}")
        #expect(configuration.server.name == "null")
        #expect(configuration.data.directory == "null")
    }

    @Test(
        "An invalid document is rejected with its line and without its values",
        arguments: [
            ("a: 1\nb: 2\n\"a\": 3", "f:3: duplicate keys in a mapping: a"),
            ("a: 1\nb: *secret", "f:2: invalid YAML: undefined alias"),
            ("a: &a [*a]", "f:1: invalid YAML: undefined alias"),
            ("a: 1\n---\nb: secret", "f:3: invalid YAML: a second document"),
            ("a: 1\nb: secret\0\n", "f:2: invalid YAML: control characters"),
        ]
    )
    func invalid(yaml: String, start: String) {
        let errors = errors(yaml)
        #expect(errors.map { $0.hasPrefix(start) && !$0.contains("secret") } == [true], "\(errors)")
    }

    @Test("Deep nesting is rejected, also if aliases produce it")
    func depth() {
        let message = "invalid YAML: values are nested more than 32 levels deep"
        #expect(errors(String(repeating: "[", count: 100_000)) == ["f:1: \(message)"])
        let chain = (1...40).map { "a\($0): &a\($0) [*a\($0 - 1)]\n" }
        #expect(errors("a0: &a0 x\n" + chain.joined()) == ["f:33: \(message)"])
    }

    @Test("Aliases that expand exponentially are rejected")
    func expansion() {
        let levels = (1...30).map { "a\($0): &a\($0) [*a\($0 - 1), *a\($0 - 1)]\n" }
        let message = "f:19: invalid YAML: the aliases expand to more than 1 MiB"
        #expect(errors("a0: &a0 x\n" + levels.joined()) == [message])
    }
}
