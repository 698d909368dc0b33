import Configuration
import Testing
import UnicodeText

/// Tests of the `search` section.
@Suite("Search settings")
struct SearchSettingTests {
    private func load(languages: [String]) throws -> Configuration {
        try Configuration.load(
            yaml: "search: {languages: [\(languages.joined(separator: ", "))]}",
            named: "warbler.yaml",
            environment: [:],
            overrides: []
        )
    }

    @Test("Every accepted language has a stemmer in the installed library")
    func supportedLanguages() throws {
        let supported = Configuration.Search.supportedLanguages
        #expect(try load(languages: supported).search.languages == supported)
        #expect(Set(supported).subtracting(Stemming.languages) == [])
    }

    @Test("An unknown language is rejected with the list of valid ones")
    func unknownLanguage() {
        let error = #expect(throws: ConfigurationErrors.self) { try load(languages: ["klingon"]) }
        #expect(error?.errors.first?.description.contains("not one of arabic") == true)
    }
}
