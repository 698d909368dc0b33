extension Setting {
    static func languages(
        _ path: String,
        _ field: Field<[String]>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            let languages = try scalars(raw)
            let supported = Configuration.Search.supportedLanguages
            if let unknown = languages.first(where: { !supported.contains($0) }) {
                throw SettingProblem(
                    message: "contains \"\(unknown)\", which is not one of "
                        + supported.joined(separator: ", ")
                )
            }
            root[keyPath: field] = languages
        } show: {
            "[" + $0[keyPath: field].map(quoted).joined(separator: ", ") + "]"
        }
    }
}

extension Configuration.Search {
    /// The languages for which libstemmer has a stemmer.
    package static let supportedLanguages = [
        "arabic", "armenian", "basque", "catalan", "danish", "dutch", "english", "finnish",
        "french", "german", "greek", "hindi", "hungarian", "indonesian", "irish", "italian",
        "lithuanian", "nepali", "norwegian", "portuguese", "romanian", "russian", "serbian",
        "spanish", "swedish", "tamil", "turkish", "yiddish",
    ]
}
