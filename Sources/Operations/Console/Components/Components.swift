import AdminProtocol
import Homeserver
import Localization
import WebUI

/// The meaning of a status colour. A colour always accompanies a text and never replaces it.
enum Tone: String, Sendable {
    // The raw values are CSS classes.
    case good, bad, neutral
    case warning = "warn"
    case information = "info"

    var icon: Icon {
        switch self {
        case .good: .good
        case .warning: .warning
        case .bad: .bad
        case .information, .neutral: .information
        }
    }
}

/// The building blocks of pages. Every `String` parameter is escaped.
extension ConsoleContext {
    /// Returns the heading of a page with its buttons.
    ///
    /// - Parameter parent: The label and address of the list that a detail page belongs to.
    func header(
        _ title: String,
        _ subtitle: String = "",
        parent: (label: String, url: String)? = nil,
        actions: [HTML] = []
    ) -> HTML {
        let back: HTML = parent.map { "<a class=\"back\" href=\"\($0.url)\">\($0.label)</a>" } ?? ""
        let help = ConsolePage.all.filter { $0.path == path }.map { link(guide: $0.guide) }
        return """
            <div class="page-header"><div>\(back)<h1>\(title)</h1>\(hint(subtitle))</div>\
            \(HTML(joining: help))\(buttons(actions))</div>
            """
    }

    /// Returns a titled section.
    func card(_ title: String, actions: [HTML] = [], _ body: HTML) -> HTML {
        card(title, "", actions: actions, body)
    }

    func card(_ title: String, _ subtitle: String, actions: [HTML] = [], _ body: HTML) -> HTML {
        """
        <section class="card"><div class="card-header"><div><h2>\(title)</h2>\(hint(subtitle))</div>\
        \(buttons(actions))</div>\(body)</section>
        """
    }

    /// Returns a part of a live page that is expensive to compute. Quick updates skip it.
    ///
    /// - Parameter id: A name that is unique on the page.
    func slow(_ id: String, _ content: () throws -> HTML) rethrows -> HTML {
        let body: HTML = update == .quick ? "" : try content()
        return "<div class=\"slow\" id=\"slow-\(id)\">\(body)</div>"
    }

    /// Places cards side by side on a wide screen.
    func columns(_ cards: [HTML]) -> HTML { "<div class=\"columns\">\(HTML(joining: cards))</div>" }

    /// Places the results of `stat` side by side.
    func stats(_ tiles: [HTML]) -> HTML { "<div class=\"stats\">\(HTML(joining: tiles))</div>" }

    /// Returns a tile with one important value.
    func stat(_ label: String, _ value: String, _ note: String = "", tone: Tone = .neutral) -> HTML
    {
        let icon: HTML = tone == .neutral ? "" : tone.icon.html
        return """
            <div class="stat \(tone.rawValue)"><p class="label">\(label)</p>\
            <p class="value">\(icon)\(value)</p>\(hint(note))</div>
            """
    }

    /// Returns a table that becomes a list on a phone, or `empty` if there are no rows.
    ///
    /// - Parameter headings: The column headings. An empty heading marks a column of buttons.
    func table(_ headings: [String], _ rows: [[HTML]], empty: HTML = "") -> HTML {
        guard !rows.isEmpty else { return empty }
        let hidden = t("Actions")
        let head = headings.map { heading -> HTML in
            heading.isEmpty
                ? "<th scope=\"col\"><span class=\"hidden\">\(hidden)</span></th>"
                : "<th scope=\"col\">\(heading)</th>"
        }
        let body = rows.map { row -> HTML in
            let cells = zip(headings, row).map { heading, cell -> HTML in
                heading.isEmpty
                    ? "<td class=\"row-actions\"><div class=\"buttons\">\(cell)</div></td>"
                    : "<td data-label=\"\(heading)\"><div>\(cell)</div></td>"
            }
            return "<tr>\(HTML(joining: cells))</tr>"
        }
        return """
            <table class="list"><thead><tr>\(HTML(joining: head))</tr></thead>\
            <tbody>\(HTML(joining: body))</tbody></table>
            """
    }

    /// Returns a list of `li` elements, each with a `div` of text and, optionally, a button.
    func items(_ items: [HTML]) -> HTML { "<ul class=\"items\">\(HTML(joining: items))</ul>" }

    /// Returns content that is collapsed until the user opens it.
    func disclosure(_ label: String, _ content: HTML) -> HTML {
        "<details class=\"more\"><summary>\(label)</summary>\(content)</details>"
    }

    /// Returns a list of labels and values.
    func facts(_ facts: [(String, HTML)]) -> HTML {
        let rows = facts.map { label, value -> HTML in
            "<div><dt>\(label)</dt><dd>\(value)</dd></div>"
        }
        return "<dl class=\"facts\">\(HTML(joining: rows))</dl>"
    }

    func badge(_ text: String, _ tone: Tone = .neutral) -> HTML {
        "<span class=\"badge \(tone.rawValue)\">\(text)</span>"
    }

    /// Returns the placeholder of an empty list.
    func empty(_ title: String, _ note: String = "", icon: Icon = .empty) -> HTML {
        "<div class=\"empty\">\(icon.html)<p><strong>\(title)</strong></p>\(hint(note))</div>"
    }

    /// Returns a highlighted message.
    func notice(_ tone: Tone, _ title: String, _ body: HTML = "") -> HTML {
        .notice(tone, title, body)
    }

    /// Returns a line of secondary text, or nothing if the text is empty.
    func hint(_ text: String) -> HTML {
        text.isEmpty ? "" : "<p class=\"hint\">\(breakable(text))</p>"
    }

    func link(_ text: String, _ url: String) -> HTML { "<a href=\"\(url)\">\(breakable(text))</a>" }

    /// Returns a link to a guide or to one of its sections.
    func link(guide: String) -> HTML {
        "<a class=\"help\" href=\"\(guideURL(guide))\">\(Icon.help.html)\(t("Guide"))</a>"
    }

    /// Returns an identifier in a fixed-width font.
    func code(_ text: String) -> HTML { "<code>\(breakable(text))</code>" }

    /// Returns an identifier that can wrap after its separators. In a text with spaces, only the
    /// underscore is a separator.
    func breakable(_ text: String) -> HTML {
        let hasSpaces = text.contains(where: { $0.isWhitespace })
        let separators: Set<Character> = hasSpaces ? ["_"] : [".", "_", ":", "-"]
        var parts: [HTML] = []
        var part = ""
        for character in text {
            if let last = part.last, separators.contains(last), !separators.contains(character) {
                parts.append("\(part)")
                part = ""
            }
            part.append(character)
        }
        parts.append("\(part)")
        return HTML(joining: parts, separator: "<wbr>")
    }

    /// Returns a command for the user to run on a node.
    func command(_ text: String) -> HTML { .command(text) }

    /// Returns an English message of the server. Backticks in the message mark code, and a
    /// citation of a guide becomes a link.
    func message(_ text: String) -> HTML {
        let parts = text.split(separator: "`", omittingEmptySubsequences: false).enumerated()
        let marked = parts.map { index, part -> HTML in
            guard index % 2 == 1 else { return "\(String(part))" }
            let words = part.split(whereSeparator: \.isWhitespace).map(String.init)
            let code: HTML = "<code>\(String(part))</code>"
            guard words.dropLast() == ["warbler", "guide"] else { return code }
            return "<a href=\"\(guideURL(words[2]))\">\(code)</a>"
        }
        return "<span lang=\"en\">\(HTML(joining: marked, separator: ""))</span>"
    }

    /// A note that the results of `message` are not translated. It is empty on an English page.
    var englishOnlyHint: HTML {
        hint(language == .english ? "" : t("These details are available only in English."))
    }

    // MARK: Navigation

    /// Returns a button that opens the form of an action, or nothing if the role forbids it.
    ///
    /// - Parameter role: The role of the account that the action would change.
    func button(
        _ action: ConsoleAction,
        _ parameters: KeyValuePairs<String, String?> = [:],
        on role: Role? = nil,
        label: String? = nil,
        isPrimary: Bool = false
    ) -> HTML {
        guard can(action.rule.action, on: role) else { return "" }
        let style = action.isDestructive ? "grave" : isPrimary ? "primary" : "quiet"
        return """
            <a class="button \(style)" href="\(url(action.path, parameters))">\
            \(label ?? action.title[language])</a>
            """
    }

    /// Returns a link that looks like a button.
    func linkButton(_ text: String, _ url: String) -> HTML {
        "<a class=\"button quiet\" href=\"\(url)\">\(text)</a>"
    }

    /// Places buttons in a row.
    func buttons(_ buttons: [HTML]) -> HTML {
        let shown = buttons.filter { !$0.text.isEmpty }
        return shown.isEmpty ? "" : "<div class=\"buttons\">\(HTML(joining: shown))</div>"
    }

    /// Returns links to those of the pages that the user may see.
    func tabs(_ pages: [ConsolePage], labels: [String]? = nil) -> HTML {
        let links = pages.enumerated().filter { $1.isAllowed(self) }.map { index, page -> HTML in
            let current: HTML = page.path == path ? " aria-current=\"page\"" : ""
            let label = labels?[index] ?? page.title[language]
            return "<a href=\"\(url(page.path))\"\(current)>\(label)</a>"
        }
        guard links.count > 1 else { return "" }
        let name = t("Sections")
        return "<nav class=\"tabs\" aria-label=\"\(name)\">\(HTML(joining: links))</nav>"
    }

    /// Returns the links to the adjacent pages of a list.
    ///
    /// - Parameter summary: A text such as "50 of 10,000 users".
    func pager(
        _ summary: String = "",
        first: String? = nil,
        previous: String? = nil,
        next: String?
    )
        -> HTML
    {
        let links = [
            first.map { linkButton(t("First page"), $0) },
            previous.map { linkButton(t("Previous"), $0) },
            next.map { linkButton(t("Next"), $0) },
        ].compactMap { $0 }
        guard !summary.isEmpty || !links.isEmpty else { return "" }
        return "<div class=\"pager\">\(hint(summary))\(buttons(links))</div>"
    }
}

extension HTML {
    static func notice(_ tone: Tone, _ title: String, _ body: HTML = "") -> HTML {
        """
        <div class="notice \(tone.rawValue)">\(tone.icon.html)<div><p><strong>\(title)</strong></p>\
        \(body)</div></div>
        """
    }

    static func command(_ text: String) -> HTML {
        // A line break after a hyphen would make an option look like two words.
        let words = text.split(separator: " ").map { word -> HTML in "<span>\(String(word))</span>"
        }
        let line = words.dropFirst().reduce(words.first ?? "") { line, word in "\(line) \(word)" }
        return "<pre class=\"command\" lang=\"en\">\(line)</pre>"
    }
}
