import AdminProtocol
import Homeserver
import Localization
import MatrixModel
import WebUI

/// The paging, cells and labels that the lists of users, rooms and security objects share.
extension ConsoleContext {
    static let rowsPerPage: Int64 = 50

    /// Returns the part of a complete list that a parameter selects, and its pager.
    func page<Item>(of all: [Item], parameter: String = "skip") -> (items: [Item], pager: HTML) {
        let size = Int(Self.rowsPerPage)
        guard all.count > size else { return (all, "") }
        let start = min(max(self[parameter].flatMap { Int($0) } ?? 0, 0), all.count - 1)
        let end = min(start + size, all.count)
        let (range, total) = ("\(number(start + 1))–\(number(end))", number(all.count))
        let links = pager(
            t("\(range) of \(total)", context: "range of a list"),
            previous: start > 0 ? url(changing: [parameter: String(max(start - size, 0))]) : nil,
            next: end < all.count ? url(changing: [parameter: String(end)]) : nil
        )
        return (Array(all[start..<end]), links)
    }

    /// Returns the pager of a list whose command continues at the parameter `after`.
    func cursorPager(next: String?) -> HTML {
        pager(
            first: self["after"] == nil ? nil : url(changing: ["after": nil]),
            next: next.map { url(changing: ["after": $0]) }
        )
    }

    /// Returns the placeholder of an empty page of search results.
    ///
    /// - Parameter hasMore: Whether the command stopped before the end of the list.
    func noMatches(hasMore: Bool) -> HTML {
        guard hasMore else {
            return empty(
                t("No matches"),
                t("Check the spelling, or remove a filter.")
            )
        }
        return empty(
            t("No matches so far"),
            t("The search has not reached the end of the list. Select Next to continue.")
        )
    }

    /// Returns links to the tabs of a section whose first tab is also its page in the sidebar.
    func tabs(_ pages: [ConsolePage], firstLabel: String) -> HTML {
        tabs(pages, labels: [firstLabel] + pages.dropFirst().map { $0.title[language] })
    }

    /// Returns the order that the parameter `sort` selects. A leading hyphen reverses the order.
    func order<Order: AdminChoice>(default standard: String) -> (Order?, Bool?) {
        let text = self["sort"] ?? standard
        return (Order(rawValue: String(text.drop { $0 == "-" })), text.hasPrefix("-"))
    }

    var inactivityField: HTML {
        let periods = ["7", "30", "90", "365"].map { ($0, t("Over \($0) days ago")) }
        return selectField("inactive", lastActivityLabel, [("", t("All"))] + periods)
    }

    /// Returns the card of a list that has a total and an export.
    func listCard(_ title: String, total: Int64, next: String?, _ content: HTML) -> HTML {
        card(
            title,
            t("Total: \(number(total))"),
            actions: [linkButton(t("Export CSV"), url(changing: ["format": "csv", "after": nil]))],
            "\(content)\(cursorPager(next: next))"
        )
    }

    // MARK: Cells

    func lastActivity(_ milliseconds: Int64?) -> HTML { "\(milliseconds.map(ago) ?? "–")" }

    func list(of links: [HTML]) -> HTML {
        links.isEmpty ? "\(t("None"))" : HTML(joining: links, separator: ", ")
    }

    /// Returns a value above a line of secondary text. Both may be long words that a user chose.
    func titled(_ title: HTML, _ note: String = "") -> HTML {
        "<div class=\"cell\">\(title)\(hint(note))</div>"
    }

    /// Returns a user ID, as a link if the role may see the account.
    func userLink(_ id: String) -> HTML {
        // No command accepts the reserved name of the server notices user.
        guard can(\.userShow), !UserID(trusted: id).isServerNoticesUser else {
            return breakable(id)
        }
        return link(id, url("users/show", ["name": id]))
    }

    /// Returns a room's name or ID, as a link if the role may see the room.
    func roomLink(_ id: String, name: String? = nil) -> HTML {
        can(\.roomShow) ? link(name ?? id, url("rooms/show", ["room": id])) : breakable(name ?? id)
    }

    func roleName(_ role: String) -> HTML { "\(Role(name: role).map(name(of:)) ?? role)" }

    func yesOrNo(_ value: Bool) -> HTML { "\(value ? t("Yes") : t("No"))" }

    func list(_ values: [String]) -> HTML {
        "\(values.isEmpty ? t("None") : values.joined(separator: ", "))"
    }

    // MARK: Labels

    var userLabel: String { t("User") }
    var roomLabel: String { t("Room") }
    var roleLabel: String { t("Role") }
    var statusLabel: String { t("Status") }
    var lastActivityLabel: String { t("Last activity") }
    var createdLabel: String { t("Created") }
    var expiresLabel: String { t("Expires") }
    var revokeLabel: String { t("Revoke") }
    var commandLineLabel: String { t("Command line") }
}
