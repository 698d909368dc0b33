import AdminProtocol
import CCMark
import Glibc
import Localization
import WebUI

extension ConsolePage {
    /// The installed manual. The parameter `guide` is a name or words, as for `warbler guide`.
    static let help = ConsolePage(
        "help",
        Text("Help"),
        guide: "Administer",
        icon: .help,
        isAllowed: { _ in true },
        render: { c in
            let view = GuideView(c: c, found: try GuideLookup(c["guide"] ?? "README"))
            let back: HTML =
                c["guide"] == nil
                ? "" : "<a class=\"back\" href=\"\(c.url("help"))\">\(c.t("All guides"))</a>"
            let language = view.found.guide.folder == "zh-CN/" ? "zh" : "en"
            let isSearch = !view.found.matches.isEmpty
            let search: HTML = isSearch || c["guide"] == nil ? view.searchForm : ""
            return """
                \(back)\(isSearch ? c.header(c.t("Search results")) : "")\(search)\(view.matches)
                \(language == "en" ? c.englishOnlyHint : "")
                <article class="card guide" lang="\(language)">\(view.html)</article>
                """
        }
    )
}

extension ConsoleContext {
    /// Returns the address of a guide or of a section, such as `BackUp` or `Runbook#index`.
    func guideURL(_ reference: String, relativeTo folder: String = "") -> String {
        let (name, anchor) = Guide.split(reference)
        let page = name.isEmpty ? "" : url("help", ["guide": Guide.normalized(folder + name)])
        return page + (anchor.map { "#" + GuideView.anchorPrefix + $0 } ?? "")
    }
}

/// A guide as HTML. libcmark escapes the text and omits raw HTML. This type adds tables and
/// heading anchors, which CommonMark lacks, and points relative links to the console.
private struct GuideView {
    /// The prefix that separates the IDs of headings from those that the console's script uses.
    static let anchorPrefix = "section-"
    /// A private-use character that replaces an escaped `|` until its row has been split.
    private static let escapedBar = "\u{E000}"

    let c: ConsoleContext
    let found: GuideLookup

    var searchForm: HTML {
        let label = c.t("Search the guides")
        return c.filterForm([
            c.textField("guide", label, type: "search", lengthMax: GuideLookup.queryBytesMax)
        ])
    }

    /// The links to the results of a search. It is empty if the name was exact.
    var matches: HTML {
        let items = found.matches.map { match -> HTML in
            let page = Guide.split(match.reference).name
            return "<li>\(c.link(match.title, c.guideURL(match.reference))) (\(page))</li>"
        }
        return items.isEmpty ? "" : "<ol lang=\"en\">\(HTML(joining: items))</ol>"
    }

    var html: HTML {
        // The content security policy blocks images.
        let source = lines(of: found.markdown).filter { !$0.hasPrefix("![") }.map { line in
            line.drop { $0 == " " }.hasPrefix("|")
                ? line.replacing("\\|", with: Self.escapedBar) : line
        }.joined(separator: "\n")
        let rendered = WMD_document(source, source.utf8.count)
        defer { free(rendered) }
        var (output, rows) = ([String](), [String]())
        for line in lines(of: String(cString: rendered)).map(resolvingLinks) {
            // To libcmark, a table is a paragraph with one line for each row.
            if line.hasPrefix("<p>|") || !rows.isEmpty {
                rows.append(line)
                guard line.hasSuffix("</p>") else { continue }
                output.append(table(rows))
                rows = []
            } else if line.hasPrefix("<h"), !line.hasPrefix("<hr") {
                let anchor = Guide.anchor(of: withoutMarkup(line))
                output.append(
                    "\(line.prefix(3)) id=\"\(Self.anchorPrefix)\(anchor)\"\(line.dropFirst(3))"
                )
            } else {
                output.append(line)
            }
        }
        return HTML(stringLiteral: output.joined(separator: "\n"))
    }

    private func lines(of text: String) -> [String] {
        text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    }

    private func resolvingLinks(in line: String) -> String {
        guard line.contains("<a href") else { return line }
        return line.replacing(/<a href="([^":]+)"/) { match -> String in
            let target = String(match.output.1)
            // A search result shows only one section, so a link within its page needs the page.
            let url =
                target.hasPrefix("#") && !found.matches.isEmpty
                ? c.guideURL(found.guide.path + target)
                : c.guideURL(target, relativeTo: found.guide.folder)
            return ("<a href=\"\(url)\"" as HTML).text
        }
    }

    private func withoutMarkup(_ html: String) -> String {
        html.replacing(/<[^>]*>|&\w+;/, with: "")
    }

    private func table(_ lines: [String]) -> String {
        let rows = lines.map { line -> [String] in
            line.split(separator: "|", omittingEmptySubsequences: false).dropFirst().dropLast()
                .map { String($0).replacing(Self.escapedBar, with: "|") }
        }
        let body = rows.dropFirst(2).map { row in row.map { HTML(stringLiteral: $0) } }
        let table = c.table(rows[0].map(withoutMarkup), body)
        return "<div class=\"scroll\" tabindex=\"0\">\(table.text)</div>"
    }
}
