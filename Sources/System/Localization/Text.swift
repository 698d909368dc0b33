/// An English text that is translated later, when the reader's language is known.
///
/// A translation is plain text, so `HTML` escapes it like any other string.
package struct Text: Sendable {
    private let template: Template
    private let context: String?

    /// Creates a text from an English string literal.
    ///
    /// - Parameter context: Distinguishes equal English texts that have different translations.
    package init(_ english: Template, context: String? = nil) {
        self.template = english
        self.context = context
    }

    /// Returns the translation, or the English text if the language has no translation.
    package subscript(language: PageLanguage) -> String {
        PageLanguage.catalogues[language.rawValue]?
            .translation(of: .init(template.id, context: context))
            .map(template.substituting(in:)) ?? template.english
    }
}

extension Text {
    /// A string literal whose interpolated values are kept apart from its words.
    package struct Template: ExpressibleByStringInterpolation, StringInterpolationProtocol, Sendable
    {
        /// The `msgid`: the literal with `{0}`, `{1}` and so on in place of the values.
        private(set) var id = ""
        private var values: [String] = []

        package init(stringLiteral value: String) { id = value }
        package init(stringInterpolation: Template) { self = stringInterpolation }
        package init(literalCapacity: Int, interpolationCount: Int) {}

        package mutating func appendLiteral(_ literal: String) { id += literal }

        package mutating func appendInterpolation(_ value: some CustomStringConvertible) {
            id += "{\(values.count)}"
            values.append(value.description)
        }

        var english: String { substituting(in: id) }

        /// Replaces the placeholders of `pattern`. Placeholders inside a value are not replaced.
        func substituting(in pattern: String) -> String {
            var (result, rest) = ("", pattern[...])
            while let open = rest.firstIndex(of: "{") {
                result += rest[..<open]
                rest = rest[open...].dropFirst()
                if let close = rest.firstIndex(of: "}"), let index = Int(rest[..<close]),
                    values.indices.contains(index)
                {
                    result += values[index]
                    rest = rest[close...].dropFirst()
                } else {
                    result += "{"
                }
            }
            return result + rest
        }
    }
}
