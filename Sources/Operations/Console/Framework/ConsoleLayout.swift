import Accounts
import AdminProtocol
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import WebUI

extension ConsoleContext {
    /// The entries of the sidebar. Each leads to the first page of its section that the user may
    /// see.
    var sections: [(entry: ConsolePage, destination: ConsolePage)] {
        ConsolePage.all.filter { $0.icon != nil }.compactMap { entry in
            ConsolePage.all
                .first { $0.path.prefix { $0 != "/" } == entry.path && $0.isAllowed(self) }
                .map { (entry, $0) }
        }
    }
}

extension PendingCountResponse {
    /// The pages that have open items, with their numbers.
    fileprivate var pages: [(page: ConsolePage, count: Int64)] {
        let all: [(page: ConsolePage, count: Int64)] = [
            (.abuseReports, reports ?? 0), (.approvals, approvals ?? 0),
        ]
        return all.filter { $0.count > 0 }
    }
}

/// The frame around every page of a signed-in user: the sidebar, the top bar and the script.
struct ConsoleLayout {
    let context: ConsoleContext
    let call: AccountCall
    let isLive: Bool

    func response(title: String, status: Int, _ content: HTML) -> HTTPResponse {
        let (c, branding) = (context, call.policies.branding)
        let lost = c.t("This page is out of date, because the node does not respond. Reconnecting…")
        let polled = isLive ? c.url(changing: [:]) : c.url("session")
        let dateFormat = c.language.localizingDate(in: "1-2-3")
        let zone = c.hint(c.t("All times are in UTC."))
        // An update does not replace the menu, and the response to a form must not block here.
        let counts = c.form == nil && c.update == nil ? try? c.run(\.pendingCount) : nil
        let body: HTML = """
            <a class="skip" href="#content">\(c.t("Skip to content"))</a>
            <div class="shell" data-date="\(dateFormat)" data-poll="\(polled)"\(isLive ? " data-live" : "")>
            <header class="identity"><a href="\(c.root)">\(branding.html)</a></header>
            \(navigation("sidebar", c.t("Main"), counts))
            \(topBar(counts))
            <main tabindex="-1" id="main">
            <noscript>\(zone)</noscript>
            <div id="offline" role="status" hidden>\(c.notice(.warning, lost))</div>
            <div id="outage" role="status" hidden></div>
            <div id="content">\(content)</div>
            </main></div>
            """
        var response = Page(
            title: "\(title) · \(branding.name)",
            status: status,
            language: c.language,
            branding: branding,
            layout: .custom(.console),
            script: LiveScript.text,
            allowsFetch: true,
            content: body
        ).response
        if call.request.query("lang") != nil {
            response.headers.append(call.setCookie("language", c.language.rawValue))
        }
        return response
    }

    private func navigation(
        _ style: String,
        _ label: String,
        _ counts: PendingCountResponse?
    ) -> HTML {
        let section = context.path.prefix { $0 != "/" }
        let links = context.sections.map { entry, destination -> HTML in
            let current: HTML = entry.path == section ? " aria-current=\"page\"" : ""
            let pending = (counts?.pages ?? []).filter { $0.page.path.hasPrefix(entry.path + "/") }
                .map { page, count -> HTML in
                    """
                    <a class="count" href="\(context.url(page.path))">\(page.title[context.language]) \
                    \(context.badge(context.number(count), .warning))</a>
                    """
                }
            return """
                <a href="\(context.url(destination.path))"\(current)>\(entry.icon?.html ?? "")\
                \(entry.title[context.language])</a>\(HTML(joining: pending))
                """
        }
        return "<nav class=\"\(style)\" aria-label=\"\(label)\">\(HTML(joining: links))</nav>"
    }

    private func topBar(_ counts: PendingCountResponse?) -> HTML {
        let c = context
        let languages = PageLanguage.allCases.map { language -> HTML in
            let current: HTML = language == c.language ? " aria-current=\"true\"" : ""
            return """
                <a lang="\(language.rawValue)" href="\(c.url(changing: ["lang": language.rawValue]))"\
                \(current)>\(language.name)</a>
                """
        }
        let live: HTML =
            isLive
            ? "<span class=\"live\">\(c.t("Page refreshes automatically"))</span>"
            : ""
        let chat: HTML? = call.policies.branding.chatURL.map {
            "<a href=\"\($0)\">\(c.t("Open chat"))</a>"
        }
        let (user, menu) = (c.holder.userID.raw, c.t("Menu"))
        return """
            <aside class="top" aria-label="\(c.t("Account and language"))">
            <p class="server">\(c.t("Admin console")) · \(c.serverName)\(live)</p>
            <details class="menu" name="menu"><summary>\(Icon.language.html)\
            <span>\(c.language.name)</span></summary>\
            <div>\(HTML(joining: languages))</div></details>
            <details class="menu" name="menu" id="user-menu"><summary>\(Icon.account.html)<span>\(user)</span></summary>
            <div><p><strong>\(user)</strong><br><span class="small">\(c.name(of: c.holder.role))</span></p>
            \(chat ?? "")
            <a href="\(call.accountPath)?ui_locales=\(c.language.rawValue)">\(c.t("My account"))</a>
            <form method="post" action="\(c.url("sign-out"))">\
            <input type="hidden" name="csrf" value="\(c.formToken)">\
            <button>\(c.t("Sign out"))</button></form></div></details>
            <details class="menu compact" name="menu"><summary>\(Icon.menu.html)<span>\(menu)</span></summary>\
            <div>\(navigation("pages", menu, counts))</div></details>
            </aside>
            """
    }
}
