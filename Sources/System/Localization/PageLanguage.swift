/// A language of the web pages and of server notices: English, or a language that has a file in
/// `Catalogues`.
package struct PageLanguage: RawRepresentable, CaseIterable, Hashable, Sendable {
    /// The BCP 47 language tag, such as `de` or `pt-BR`.
    package let rawValue: String

    /// The language of the source code, which needs no catalogue.
    package static let english = PageLanguage(unchecked: "en")

    /// English, followed by the other languages in the order of their tags.
    package static let allCases = [english] + catalogues.keys.sorted().map(Self.init(unchecked:))

    /// The embedded catalogues by language tag. The `EmbedCatalogues` plugin generates
    /// `catalogueFiles`.
    package static let catalogues: [String: Catalogue] = catalogueFiles.reduce(into: [:]) {
        do {
            $0[$1.key] = try Catalogue(parsing: $1.value)
        } catch {
            preconditionFailure("The translation catalogue \($1.key).po is invalid: \(error)")
        }
    }

    private init(unchecked tag: String) { rawValue = tag }

    /// Returns the language that has exactly this tag, or nil if there is none.
    package init?(rawValue: String) {
        self.init(unchecked: rawValue)
        guard Self.allCases.contains(self) else { return nil }
    }

    /// Returns the best match for a language tag, or nil if there is none. The region is ignored
    /// unless it has its own catalogue, so `de-CH` selects `de`.
    package init?(tag: some StringProtocol) {
        let tag = tag.prefix { $0.isLetter || $0.isNumber || $0 == "-" }.lowercased()
        let primary = tag.prefix { $0.isLetter }
        let candidates = Self.allCases.filter { $0.rawValue.prefix { $0.isLetter } == primary }
        guard let first = candidates.first else { return nil }
        self = candidates.first { $0.rawValue.lowercased() == tag } ?? first
    }

    /// Selects the first supported language, or English if there is none.
    ///
    /// - Parameter requested: The tags that the client requested, separated by spaces.
    /// - Parameter accepted: The `Accept-Language` header, which applies if no requested language
    ///   is supported. Browsers list languages in order of preference.
    package init(requested: String?, accepted: String?) {
        let tags = (requested ?? "").split(separator: " ") + (accepted ?? "").split(separator: ",")
        self = tags.lazy.compactMap { Self(tag: $0.drop { $0 == " " }) }.first ?? .english
    }

    /// Translates an English string literal.
    ///
    /// - Parameter context: Distinguishes equal English texts that have different translations.
    package func t(_ english: Text.Template, context: String? = nil) -> String {
        Text(english, context: context)[self]
    }

    /// Translates an English string literal whose wording depends on `count`.
    ///
    /// `singular` may omit the last interpolated values of `plural`, but must not reorder them.
    package func t(_ singular: Text.Template, plural: Text.Template, count: Int) -> String {
        Self.catalogues[rawValue]?.translation(of: .init(singular.id), count: count)
            .map(plural.substituting(in:)) ?? (count == 1 ? singular : plural).english
    }

    /// The name of the language in the language itself.
    package var name: String { t("English", context: "name of this language") }

    /// The text between groups of three digits.
    package var thousandsSeparator: String { t(",", context: "thousands separator") }

    /// The text between the integer part and the fraction of a number.
    package var decimalSeparator: String { t(".", context: "decimal separator") }

    /// Rewrites the date at the start of a text such as `2026-11-21 10:15` in this language's
    /// format. A text that starts with no date is returned unchanged.
    package func localizingDate(in text: String) -> String {
        let date = text.prefix { $0.isNumber || $0 == "-" }
        let parts = date.split(separator: "-")
        guard parts.count == 3 else { return text }
        return t("\(parts[0])-\(parts[1])-\(parts[2])", context: "date: year, month, day")
            + text[date.endIndex...]
    }
}
