import Accounts
import AdminDefinitions
import AdminProtocol
import GatewayCore
import HTTPService
import Homeserver
import NodeRuntime
import Primitives
import WebUI

/// The handler of one authenticated request. It finds the page or the action, and renders it.
struct RequestHandler: Sendable {
    let context: ConsoleContext
    let call: AccountCall

    private var action: ConsoleAction? { ConsoleAction.all.first { $0.path == context.path } }

    /// Returns the response. It blocks while admin commands run.
    func response() -> HTTPResponse {
        do {
            if let action { return try respond(to: action) }
            guard context.form == nil else { return notFound }
            guard let page = ConsolePage.all.first(where: { $0.path == context.path }) else {
                guard context.path.isEmpty, let first = context.sections.first else {
                    return notFound
                }
                return Page.redirect(to: context.url(first.destination.path))
            }
            guard page.isAllowed(context) else { return forbidden }
            return layout(page.title[context.language], try page.render(context), page.isLive)
        } catch {
            let failure = error as? AdminFailure ?? .badArgument("\(error)")
            if failure.code == Health.withoutQuorum.code { return call.response(.noQuorum) }
            let title = context.t(
                "This page cannot be shown",
                "Diese Seite kann nicht angezeigt werden",
                "无法显示此页面"
            )
            return problem(title, context.message(failure.message), status: failure.status)
        }
    }

    private func layout(
        _ title: String,
        _ content: HTML,
        _ isLive: Bool = false,
        status: Int = 200
    ) -> HTTPResponse {
        ConsoleLayout(context: context, call: call, isLive: isLive)
            .response(title: title, status: status, content)
    }

    // MARK: Actions

    private func respond(to action: ConsoleAction) throws -> HTTPResponse {
        guard context.form != nil else { return try formPage(of: action) }
        do {
            // An action may read before it runs its command. Without this step, the audit log would
            // name the refused read instead of the attempted command.
            if !context.can(action.rule.action) { try context.authorize(action.rule) }
            if let expected = try action.form(context).typedConfirmation,
                context["confirmation"] != expected
            {
                let text = context.t(
                    "The confirmation does not match. Nothing was changed.",
                    "Die Bestätigung stimmt nicht überein. Es wurde nichts geändert.",
                    "确认内容不匹配，未做任何更改。"
                )
                return try formPage(of: action, problem: "\(text)", status: 400)
            }
            let result = try action.perform(context)
            // A token or a link that was created just after the session was revoked would outlast
            // the revocation. It is therefore shown only to a session that is still valid.
            if case .secret = result, !call.base.isStillAdmitted {
                return call.consoleLoginRedirect
            }
            return resultPage(of: action, result)
        } catch let failure as AdminFailure where failure.code != Health.withoutQuorum.code {
            let problem = context.message(failure.message)
            return try formPage(of: action, problem: problem, status: failure.status)
        }
    }

    private func formPage(
        of action: ConsoleAction,
        problem: HTML? = nil,
        status: Int = 200
    ) throws -> HTTPResponse {
        guard context.can(action.rule.action) else { return forbidden }
        let (c, form, title) = (context, try action.form(context), action.title[context.language])
        let confirmation = form.typedConfirmation.map { text in
            c.textField(
                "confirmation",
                c.t(
                    "To confirm, type \(text)",
                    "Geben Sie zur Bestätigung \(text) ein",
                    "请输入 \(text) 以确认"
                ),
                isRequired: true
            )
        }
        let alert: HTML = problem.map { "<p role=\"alert\">\($0)</p>" } ?? ""
        let style = action.isDestructive ? "destructive" : "primary"
        let label: HTML = form.buttonLabel ?? "\(title)"
        let content: HTML = """
            <div class="dialog">\(c.header(title))
            <form class="card" method="post" action="\(c.url(changing: [:]))">\(alert)
            <p class="summary">\(form.summary)</p>\(form.details)
            \(HTML(joining: form.fields))\(confirmation ?? "")
            <input type="hidden" name="csrf" value="\(c.formToken)">
            <div class="buttons submit"><button class="\(style)">\(label)</button>
            \(c.linkButton(c.t("Cancel", "Abbrechen", "取消"), action.back(c)))</div>
            </form></div>
            """
        return layout(title, content, status: status)
    }

    private func resultPage(of action: ConsoleAction, _ result: ActionResult) -> HTTPResponse {
        let c = context
        switch result {
        case .done(let text, let details):
            return resultPage(of: action, content: "\(c.notice(.good, text))\(details)")
        case .secret(let text, let label, let value):
            let note = c.t(
                "Copy it now and share it over a secure channel. It is shown only once.",
                "Kopieren Sie den Wert jetzt und geben Sie ihn auf sicherem Weg weiter. Er wird nur einmal angezeigt.",
                "请立即复制并通过安全渠道发送。此内容仅显示一次。"
            )
            let content: HTML = """
                \(c.notice(.good, text))<h2>\(label)</h2><pre class="command" id="secret">\(value)</pre>\
                <button class="quiet" id="copy" aria-live="polite" \
                data-done="\(c.t("Copied", "Kopiert", "已复制"))" hidden>\(c.t("Copy", "Kopieren", "复制"))</button>\
                \(c.hint(note))
                """
            return resultPage(of: action, content: content)
        case .pending(let approval):
            return resultPage(of: action, content: waiting(for: approval), status: 202)
        }
    }

    private func waiting(for approval: ApprovalResponse) -> HTML {
        let c = context
        let text = c.t(
            "Nothing has changed yet. A second administrator must approve this request.",
            "Es wurde noch nichts geändert. Ein zweiter Administrator muss diesen Antrag genehmigen.",
            "尚未做任何更改。此请求需要另一位管理员批准。"
        )
        let id: HTML =
            c.can(\.approvalList)
            ? c.link(approval.id, c.url("security/approvals")) : c.code(approval.id)
        var facts: [(String, HTML)] = [
            (c.t("Request", "Antrag", "请求"), id),
            (c.t("Action", "Aktion", "操作"), c.purpose(of: approval)),
            (c.t("Applies to", "Betrifft", "对象"), "\(approval.target)"),
        ]
        if let approvers = approval.approvers, !approvers.isEmpty {
            let names = approvers.joined(separator: ", ")
            facts.append((c.t("Who can approve", "Genehmigen können", "可批准人"), "\(names)"))
        }
        if let end = approval.expiresAt {
            facts.append((c.t("Expires", "Läuft ab", "过期时间"), "\(c.time(end))"))
        }
        // The server runs an erasure as soon as it is approved.
        if !approval.action.hasSuffix("erasure") {
            let step = c.t(
                "After the approval, submit the same form again.",
                "Senden Sie nach der Genehmigung dasselbe Formular erneut ab.",
                "获得批准后，请再次提交同一表单。"
            )
            facts.append((c.t("Next step", "Nächster Schritt", "下一步"), "\(step)"))
        } else if approval.target.hasPrefix("@") {
            let state = c.t(
                "The account stays active until the request is approved. To block it now, lock the account.",
                "Das Konto bleibt bis zur Genehmigung aktiv. Um es sofort zu blockieren, sperren Sie das Konto.",
                "请求获得批准前，账户仍可使用。如需立即阻止使用，请锁定账户。"
            )
            facts.append((c.t("Account", "Konto", "账户"), "\(state)"))
        }
        let title = c.t("Waiting for approval", "Wartet auf Genehmigung", "等待批准")
        return "\(c.notice(.warning, title, "<p>\(text)</p>"))\(c.facts(facts))"
    }

    /// The response to an action that takes longer than the browser should wait.
    var stillRunning: HTTPResponse {
        guard let action else { return notFound }
        let title = context.t("Still running", "Läuft noch", "仍在运行")
        let text = context.t(
            "The operation continues on the server. You can leave this page and check the result later.",
            "Der Vorgang läuft auf dem Server weiter. Sie können diese Seite verlassen und das Ergebnis später prüfen.",
            "操作仍在服务器上进行。您可以离开此页面，稍后查看结果。"
        )
        let notice = context.notice(.information, title, "<p>\(text)</p>")
        return resultPage(of: action, content: notice, status: 202)
    }

    private func resultPage(
        of action: ConsoleAction,
        content: HTML,
        status: Int = 200
    ) -> HTTPResponse {
        let (c, title) = (context, action.title[context.language])
        let label = c.t("Done", "Fertig", "完成")
        let page: HTML = """
            <div class="dialog">\(c.header(title))<div class="card">\(content)
            <div class="buttons submit"><a class="button primary" id="done" href="\(action.back(c))">\
            \(label)</a></div></div></div>
            """
        return layout(title, page, status: status)
    }

    // MARK: Errors

    private var forbidden: HTTPResponse {
        let role = context.name(of: context.holder.role)
        let text = context.t(
            "Your role (\(role)) does not permit this. Ask an owner of the server if you need access.",
            "Ihre Rolle (\(role)) erlaubt dies nicht. Wenden Sie sich an einen Eigentümer des Servers, wenn Sie Zugriff benötigen.",
            "您的角色（\(role)）无权执行此操作。如需访问，请联系服务器所有者。"
        )
        let title = context.t("Access denied", "Zugriff verweigert", "拒绝访问")
        return problem(title, "\(text)", status: 403)
    }

    private var notFound: HTTPResponse {
        let text = context.t(
            "Check the address, or choose a page from the menu.",
            "Prüfen Sie die Adresse, oder wählen Sie eine Seite im Menü.",
            "请检查网址，或从菜单中选择页面。"
        )
        let title = context.t("Page not found", "Seite nicht gefunden", "未找到页面")
        return problem(title, "\(text)", status: 404)
    }

    private func problem(_ title: String, _ text: HTML, status: Int) -> HTTPResponse {
        let content: HTML = """
            <div class="dialog">\(context.header(title))<div class="card"><p class="summary">\(text)</p>\
            </div></div>
            """
        return layout(title, content, status: status)
    }
}

extension AdminFailure {
    /// The HTTP status of a page that reports this failure.
    fileprivate var status: Int {
        switch code {
        case ErrorCode.accessDenied.rawValue: 403
        case "M_NOT_FOUND": 404
        default: 400
        }
    }
}
