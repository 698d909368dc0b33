import Localization
import Testing

@Suite("Translation catalogues")
struct CatalogueTests {
    private static let sourceTexts = Result { try SourceTexts.inCheckout() }
    private static let tags = PageLanguage.catalogues.keys.sorted()

    @Test("Every translatable text is a string literal")
    func literals() throws {
        #expect(try Self.sourceTexts.get().otherCalls == [])
    }

    @Test("A catalogue contains exactly the texts of the source code", arguments: tags)
    func keys(tag: String) throws {
        let texts = try Self.sourceTexts.get().plurals
        let entries = try #require(PageLanguage.catalogues[tag]).entries
        for (key, plural) in texts {
            let found = entries[key].map { $0.plural ?? "" }
            let context = key.context.map { "msgctxt \($0.debugDescription)\n" } ?? ""
            let pluralLine = plural.isEmpty ? "" : "\nmsgid_plural \"\(plural)\""
            #expect(
                found == plural,
                "Translate in \(tag).po:\n\(context)msgid \"\(key.id)\"\(pluralLine)"
            )
        }
        let unused = entries.keys.filter { texts[$0] == nil }
        #expect(unused == [], "Remove these entries from \(tag).po.")
    }

    @Test("A translation has every plural form and the placeholders of its text", arguments: tags)
    func placeholders(tag: String) throws {
        func placeholders(in text: String) -> Set<Substring> {
            Set((" " + text).split(separator: "{").dropFirst().map { $0.prefix { $0 != "}" } })
        }
        let catalogue = try #require(PageLanguage.catalogues[tag])
        let rule = catalogue.pluralRule
        let counts = Dictionary(grouping: 0...1_000, by: rule.form(for:))
        #expect(counts.keys.allSatisfy { (0..<rule.formCount).contains($0) })
        for (key, entry) in catalogue.entries {
            #expect(entry.forms.count == (entry.plural == nil ? 1 : rule.formCount), "\(key.id)")
            let expected = placeholders(in: entry.plural ?? key.id)
            for (index, form) in entry.forms.enumerated() {
                // A form for only one number may spell that number out, as the English singular does.
                let isSingular = counts[index]?.count == 1
                let found = placeholders(in: form)
                #expect(!form.isEmpty, "\(key.id)")
                #expect(
                    found == expected || isSingular && found == placeholders(in: key.id),
                    "\(form)"
                )
            }
        }
    }

    @Test("The extraction finds contexts, plurals and nested literals, and reports other calls")
    func extraction() {
        let source = #"""
            // t("Comment")
            "<p>\(c.t("A \(f(x ?? ")")) \"b\" \(y)"))</p>" + set("Other")
            Text(
                "Off", context: "key")
            t("One", plural: "\(n) more", count: n)
            t(isOn ? "On" : "Off")
            """#
        var texts = SourceTexts()
        texts.add(Array(source.utf8))
        let expected: [Catalogue.Key: String] = [
            .init("A {0} \"b\" {1}"): "", .init("Off", context: "key"): "",
            .init("One"): "{0} more",
        ]
        #expect(texts.plurals == expected)
        #expect(texts.otherCalls == [#"t(isOn ? "On" : "Off")"#])
    }

    private static let header = #"""
        msgid ""
        msgstr "Plural-Forms: nplurals=3; plural=(n%10==1 && n%100!=11 ? 0 : n%10>=2 && "
        "n%10<=4 && (n%100<12 || n%100>14) ? 1 : 2);\n"

        """#

    @Test("The parser reads wrapped lines and plural rules, and skips fuzzy and obsolete entries")
    func parsing() throws {
        let entries = #"""
            #, fuzzy, python-brace-format
            msgid "Draft"
            msgstr "x"

            #, fuzzy
            #~ msgid "Old"
            #~ msgstr "x"

            msgctxt "c"
            msgid ""
            "A \"b\""
            msgstr "x\\"
            "y"
            msgid "day"
            msgid_plural "days"
            msgstr[0] "0"
            msgstr[1] "1"
            msgstr[2] "2"
            """#
        let catalogue = try Catalogue(parsing: Self.header + entries)
        #expect(catalogue.entries.count == 2)
        #expect(catalogue.translation(of: .init("A \"b\"", context: "c")) == "x\\y")
        let forms = [1, 2, 5, 11, 12, 21, 24].map {
            catalogue.translation(of: .init("day"), count: $0)
        }
        #expect(forms == ["0", "1", "2", "2", "2", "0", "1"])
    }

    @Test(
        "The parser rejects a malformed entry",
        arguments: ["msgid \"a\"", "msgid \"a\nmsgstr \"b\"", "text", "msgid \"\"\nmsgstr \"b\""]
    )
    func malformed(entry: String) {
        #expect(throws: Catalogue.SyntaxError.self) { try Catalogue(parsing: Self.header + entry) }
    }
}
