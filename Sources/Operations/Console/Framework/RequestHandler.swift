import Accounts
import AdminProtocol
import GatewayCore
import HTTPService
import Homeserver
import Localization
import Primitives
import WebUI

/// The handler of one authenticated request. It finds the page or the action, and renders it.
struct RequestHandler: Sendable {
    let context: ConsoleContext
    let call: AccountCall

    private var action: ConsoleAction? {
        BulkActions.action(for: context) ?? ConsoleAction.all.first { $0.path == context.path }
    }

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
            if context["format"] == "csv", let export = page.export {
                return .csv(try export(context), named: "\(page.path).csv")
            }
            return layout(page.title[context.language], try page.render(context), page.isLive)
        } catch {
            let failure = error as? AdminFailure ?? .badArgument("\(error)")
            if failure.errorCode == .clusterQuorum { return call.response(.noQuorum) }
            let title = context.t("This page cannot be shown")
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
                let text = context.t("The confirmation does not match. Nothing was changed.")
                return try formPage(of: action, problem: "\(text)", status: 400)
            }
            let result = try action.perform(context)
            // A token or a link that was created just after the session was revoked would outlast
            // the revocation. It is therefore shown only to a session that is still valid.
            switch result {
            case .secret, .secretFile:
                guard call.base.isStillAdmitted else { return call.consoleLoginRedirect }
            case .done, .pending, .outcomes: break
            }
            return resultPage(of: action, result)
        } catch let failure as AdminFailure where failure.errorCode != .clusterQuorum {
            let lines = failure.message.split(separator: "\n").map { context.message(String($0)) }
            let problem = HTML(joining: lines, separator: "<br>")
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
                c.t("To confirm, type \(text)"),
                isRequired: true
            )
        }
        let alert: HTML = problem.map { "<p role=\"alert\">\($0)</p>" } ?? ""
        let style = action.isDestructive ? "destructive" : "primary"
        let encoding: HTML = form.uploadsFile ? " enctype=\"multipart/form-data\"" : ""
        let label: HTML = form.buttonLabel ?? "\(title)"
        let content: HTML = """
            <div class="dialog">\(c.header(title))
            <form class="card" method="post" action="\(c.url(changing: [:]))"\(encoding)>\(alert)
            <p class="summary">\(form.summary)</p>\(form.details)
            \(HTML(joining: form.fields))\(confirmation ?? "")
            <input type="hidden" name="csrf" value="\(c.formToken)">
            <div class="buttons submit"><button class="\(style)">\(label)</button>
            \(c.linkButton(c.t("Cancel"), action.back(c)))</div>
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
            let note = c.t("Copy it now and share it over a secure channel. It is shown only once.")
            let content: HTML = """
                \(c.notice(.good, text))<h2>\(label)</h2><pre class="command" id="secret">\(value)</pre>\
                <button class="quiet" id="copy" aria-live="polite" \
                data-done="\(c.t("Copied"))" hidden>\(c.t("Copy"))</button>\
                \(c.hint(note))
                """
            return resultPage(of: action, content: content)
        case .outcomes(let content):
            return resultPage(of: action, content: content)
        case .secretFile(let name, let rows):
            let file = Base64.padded(Array(CSVWriter.text(rows).utf8))
            let total = c.t("Total: \(c.number(rows.count - 1))")
            let content: HTML = """
                \(c.notice(.good, c.t("Save the file now. It is available only on this page."), "<p>\(total)</p>"))\
                <a class="button quiet" download="\(name)" href="data:text/csv;base64,\(file)">\
                \(c.t("Save \(name)"))</a>
                """
            return resultPage(of: action, content: content)
        case .pending(let approval):
            return resultPage(of: action, content: waiting(for: approval), status: 202)
        }
    }

    private func waiting(for approval: ApprovalResponse) -> HTML {
        let c = context
        let text = c.t("Nothing has changed yet. A second administrator must approve this request.")
        let id: HTML =
            c.can(\.approvalList)
            ? c.link(approval.id, c.url("security/approvals")) : c.code(approval.id)
        var facts: [(String, HTML)] = [
            (c.t("Request"), id),
            (c.t("Action"), c.purpose(of: approval)),
            (c.t("Applies to"), "\(approval.target)"),
        ]
        if let approvers = approval.approvers, !approvers.isEmpty {
            let names = approvers.joined(separator: ", ")
            facts.append((c.t("Who can approve"), "\(names)"))
        }
        if let end = approval.expiresAt {
            facts.append((c.t("Expires"), "\(c.time(end))"))
        }
        // The server runs an erasure as soon as it is approved.
        if !approval.action.hasSuffix("erasure") {
            let step = c.t("After the approval, submit the same form again.")
            facts.append((c.t("Next step"), "\(step)"))
        } else if approval.target.hasPrefix("@") {
            let state = c.t(
                "The account stays active until the request is approved. To block it now, lock the account."
            )
            facts.append((c.t("Account"), "\(state)"))
        }
        let title = c.t("Waiting for approval")
        return "\(c.notice(.warning, title, "<p>\(text)</p>"))\(c.facts(facts))"
    }

    /// The page that the browser shows until the result of a slow action arrives.
    var stillRunning: HTTPResponse {
        let (c, branding) = (context, call.policies.branding)
        let title = action?.title[c.language] ?? ""
        let text = c.t(
            "Keep this page open to see the result. The operation continues even if you leave."
        )
        let notice = c.notice(.information, c.t("Still running"), "<p>\(text)</p>")
        return Page(
            title: "\(title) · \(branding.name)",
            language: c.language,
            branding: branding,
            layout: .custom(.console),
            script: LiveScript.text,
            allowsFetch: true,
            content: """
                <div class="standalone" id="waiting"><header>\(branding.html)</header>
                <main><div class="dialog">\(c.header(title))\(notice)</div></main></div>
                """
        ).response
    }

    private func resultPage(
        of action: ConsoleAction,
        content: HTML,
        status: Int = 200
    ) -> HTTPResponse {
        let (c, title) = (context, action.title[context.language])
        let label = c.t("Done")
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
            "Your role (\(role)) does not permit this. Ask an owner of the server if you need access."
        )
        let title = context.t("Access denied")
        return problem(title, "\(text)", status: 403)
    }

    private var notFound: HTTPResponse {
        let text = context.t("Check the address, or choose a page from the menu.")
        let title = context.t("Page not found")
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

extension HTTPResponse {
    /// Returns a CSV file as a download.
    fileprivate static func csv(_ text: String, named name: String) -> HTTPResponse {
        let headers = [
            HTTPHeader("Content-Type", "text/csv; charset=utf-8"),
            HTTPHeader("Content-Disposition", "attachment; filename=\"\(name)\""),
        ]
        return HTTPResponse(status: 200, headers: Page.headers + headers, body: Array(text.utf8))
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
