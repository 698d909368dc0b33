/// The translations of one language, parsed from a gettext PO file.
///
/// - SeeAlso: GNU gettext manual, "The Format of PO Files".
package struct Catalogue: Sendable {
    /// The identity of an entry: its `msgid` and its `msgctxt`.
    package struct Key: Hashable, Sendable {
        package let id: String
        package let context: String?

        package init(_ id: String, context: String? = nil) {
            self.id = id
            self.context = context
        }
    }

    /// The `msgid_plural` of an entry, and its `msgstr` for each plural form.
    package struct Entry: Sendable {
        package let plural: String?
        package let forms: [String]
    }

    /// The part of a PO file that cannot be parsed.
    package struct SyntaxError: Error, Equatable {
        package let text: String
    }

    /// The entries, except the header and those that are marked as fuzzy.
    package let entries: [Key: Entry]
    /// The rule in the `Plural-Forms` header.
    package let pluralRule: PluralRule

    /// Parses the text of a PO file.
    package init(parsing file: String) throws(SyntaxError) {
        var entries: [Key: Entry] = [:]
        var fields: [(keyword: Substring, value: String)] = []
        var isFuzzy = false
        // The final comment ends the last entry.
        let lines: [Substring] = file.split(whereSeparator: { $0 == "\n" || $0 == "\r\n" }) + ["#"]
        for line in lines {
            let keyword = line.prefix { $0 != " " && $0 != "\"" }
            let continuesEntry = line.hasPrefix("\"") || keyword.hasPrefix("msgstr")
            if !continuesEntry, fields.last?.keyword.hasPrefix("msgstr") == true {
                func value(_ keyword: Substring) -> String? {
                    fields.first { $0.keyword == keyword }?.value
                }
                guard let id = value("msgid") else { throw SyntaxError(text: fields[0].value) }
                let forms = fields.filter { $0.keyword.hasPrefix("msgstr") }.map(\.value)
                let entry = Entry(plural: value("msgid_plural"), forms: forms)
                if !isFuzzy || id.isEmpty,
                    entries.updateValue(entry, forKey: Key(id, context: value("msgctxt"))) != nil
                {
                    throw SyntaxError(text: id)
                }
                (fields, isFuzzy) = ([], false)
            }
            if line.hasPrefix("#,") {
                isFuzzy = line.split { $0 == "," || $0 == " " }.contains("fuzzy")
            } else if line.hasPrefix("#~") {
                // The flags before an obsolete entry do not apply to the next entry.
                isFuzzy = false
            } else if keyword.hasPrefix("msg") {
                fields.append((keyword, try Self.unquote(line[keyword.endIndex...])))
            } else if line.hasPrefix("\""), !fields.isEmpty {
                fields[fields.count - 1].value += try Self.unquote(line)
            } else if !line.hasPrefix("#") {
                throw SyntaxError(text: String(line))
            }
        }
        let header = entries.removeValue(forKey: Key(""))?.forms.first ?? ""
        guard fields.isEmpty else { throw SyntaxError(text: fields[0].value) }
        guard
            let line = header.split(separator: "\n").first(where: { $0.hasPrefix("Plural-Forms:") }
            ),
            let rule = PluralRule(line.dropFirst("Plural-Forms:".count))
        else { throw SyntaxError(text: "Plural-Forms") }
        self.entries = entries
        self.pluralRule = rule
    }

    /// Returns a translation with its placeholders, or nil if the entry is missing or empty.
    ///
    /// - Parameter count: The number that selects the plural form, if the entry has several.
    package func translation(of key: Key, count: Int? = nil) -> String? {
        let form = count.map(pluralRule.form(for:)) ?? 0
        guard let forms = entries[key]?.forms, forms.indices.contains(form), !forms[form].isEmpty
        else { return nil }
        return forms[form]
    }

    private static func unquote(_ quoted: Substring) throws(SyntaxError) -> String {
        var rest = quoted.unicodeScalars.drop { $0 == " " }
        var result = ""
        guard rest.popFirst() == "\"" else { throw SyntaxError(text: String(quoted)) }
        while let scalar = rest.popFirst() {
            if scalar == "\"", rest.allSatisfy({ $0 == " " }) { return result }
            switch (scalar, scalar == "\\" ? rest.popFirst() : nil) {
            case ("\\", "n"): result += "\n"
            case ("\\", "t"): result += "\t"
            case ("\\", "\""): result += "\""
            case ("\\", "\\"): result += "\\"
            case ("\\", _), ("\"", _): throw SyntaxError(text: String(quoted))
            default: result.unicodeScalars.append(scalar)
            }
        }
        throw SyntaxError(text: String(quoted))
    }
}
