import Primitives

/// The metadata of a web page. A field that the page lacks is empty.
struct PageSummary: Sendable {
    var title = ""
    var description = ""
    var siteName = ""
    /// The URL of the page's image, which may be relative.
    var image = ""
    /// The URL in the page's `<base>` tag.
    var base = ""
}

/// libxml2's HTML parser, run as `xmllint` in a `Sandbox`.
struct PageParser: Sendable {
    private static let timeoutMilliseconds: UInt64 = 5_000
    private static let outputBytesMax = 1 << 20
    /// The allowance for references, such as `&#x1F600;`, which are decoded after extraction.
    private static let charactersPerReference = 10

    private struct Field: Sendable {
        let keyPath: any WritableKeyPath<PageSummary, String> & Sendable
        let charactersMax: Int
        let xpath: String
    }

    /// The sources of each field. The first one that is not empty applies.
    private static let fields: [Field] = {
        let isContent = "not(ancestor::template or ancestor::svg)"
        func meta(_ name: String) -> String {
            // XPath 1.0 has no other way to ignore case.
            let lowercased = "translate(normalize-space(),'\(name.uppercased())','\(name)')"
            return
                "//meta[(@property|@name)[\(lowercased)='\(name)']][\(isContent)]/@content[normalize-space()]"
        }
        let isAside =
            "@hidden or self::nav or self::header or self::footer or self::aside or self::noscript or self::dialog"
        let paragraph =
            "/descendant::p[normalize-space() and \(isContent) and not(ancestor-or-self::*[\(isAside)])][1]"
        return [
            Field(keyPath: \.title, charactersMax: 300, xpath: meta("og:title")),
            Field(keyPath: \.title, charactersMax: 300, xpath: meta("twitter:title")),
            Field(keyPath: \.title, charactersMax: 300, xpath: "//title[\(isContent)]"),
            Field(keyPath: \.description, charactersMax: 1_000, xpath: meta("og:description")),
            Field(keyPath: \.description, charactersMax: 1_000, xpath: meta("twitter:description")),
            Field(keyPath: \.description, charactersMax: 1_000, xpath: meta("description")),
            Field(keyPath: \.description, charactersMax: 1_000, xpath: paragraph),
            Field(keyPath: \.siteName, charactersMax: 100, xpath: meta("og:site_name")),
            // A URL that is cut off at this length is too long for `WebAddress`.
            Field(keyPath: \.image, charactersMax: 2_049, xpath: meta("og:image")),
            Field(keyPath: \.image, charactersMax: 2_049, xpath: meta("twitter:image")),
            Field(keyPath: \.base, charactersMax: 2_049, xpath: "//base/@href"),
        ]
    }()

    /// An expression that yields one line for each field. `normalize-space` removes line breaks, so
    /// the text of one field cannot continue in the next.
    private static let expression: String = {
        let values = fields.map {
            "substring(normalize-space(\($0.xpath)),1,\($0.charactersMax * charactersPerReference))"
        }
        return "concat(" + values.joined(separator: ",'\n',") + ")"
    }()

    private let program: String
    private let sandbox: Sandbox

    /// Creates the parser, and verifies it with a sample page.
    ///
    /// - Parameter secrets: Files and directories that the parser must not be able to read.
    init(protecting secrets: [String]) throws {
        guard let program = ChildProcess.find("xmllint") else {
            throw URLPreviewer.Unavailable(description: "the program xmllint is not installed")
        }
        self.program = program
        sandbox = try Sandbox(programs: [program], protecting: secrets)
        guard (try? summary(of: "<meta charset=gbk><title>中文</title>"))?.title == "中文" else {
            throw URLPreviewer.Unavailable(description: "\(program) cannot parse a sample page")
        }
    }

    /// Extracts the metadata of a page. This function blocks.
    func summary(of page: String) throws -> PageSummary {
        // The byte order mark selects UTF-8, and `--noenc` ignores the page's own declaration.
        // Without the document type, libxml2 would read the mark of an empty page as text.
        var input = Array("\u{FEFF}<!DOCTYPE html>".utf8) + HTML4Markup(page).bytes
        let output = try ChildProcess.run(
            [program, "--html", "--nonet", "--noenc", "--xpath", Self.expression, "-"],
            in: sandbox,
            environment: [],
            milliseconds: Self.timeoutMilliseconds,
            bytesMax: Self.outputBytesMax
        ) {
            defer { input = [] }
            return input
        }
        let lines = output.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        var summary = PageSummary()
        for (field, line) in zip(Self.fields, lines) where summary[keyPath: field.keyPath].isEmpty {
            let words = CharacterReferences.decode(line, inAttribute: field.xpath.contains("/@"))
                .split { $0 <= 0x20 }
            let bytes = Array(words.joined(separator: " ".utf8))
            guard !CombiningMarks.exceedLimit(in: bytes[...]) else { continue }
            let scalars = String(decoding: bytes, as: UTF8.self).unicodeScalars
            summary[keyPath: field.keyPath] = String(scalars.prefix(field.charactersMax))
        }
        return summary
    }
}
