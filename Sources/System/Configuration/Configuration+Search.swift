extension Configuration {
    /// The settings of message search.
    package struct Search: Sendable, Equatable {
        package var languages = ["english", "german", "french", "russian"]

        /// The languages for which libstemmer has a stemmer.
        package static let supportedLanguages = [
            "arabic", "armenian", "basque", "catalan", "danish", "dutch", "english", "finnish",
            "french", "german", "greek", "hindi", "hungarian", "indonesian", "irish", "italian",
            "lithuanian", "nepali", "norwegian", "portuguese", "romanian", "russian", "serbian",
            "spanish", "swedish", "tamil", "turkish", "yiddish",
        ]
    }
}

extension ConfigurationSchema {
    static let search = Section(
        name: "search",
        documentation: "Message search. No server can search end-to-end encrypted rooms.",
        settings: [
            Setting<Configuration>(
                path: "search.languages",
                documentation: """
                    The languages in which a search also finds other forms of a word, such as
                    "houses" for "housing". Write the English names in lower case. Name the main
                    language first. Messages in all other languages are searched too. A change does
                    not require a new index.
                    """
            ) { root, raw throws(SettingProblem) in
                let languages = try scalars(raw)
                let supported = Configuration.Search.supportedLanguages
                if let unknown = languages.first(where: { !supported.contains($0) }) {
                    throw SettingProblem(
                        message: "contains \"\(unknown)\", which is not one of "
                            + supported.joined(separator: ", ")
                    )
                }
                root.search.languages = languages
            } show: {
                "[" + $0.search.languages.map(quoted).joined(separator: ", ") + "]"
            }
        ]
    )
}
