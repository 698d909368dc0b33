import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Platform
import Primitives
import Queries

/// The renderer of My account, a single page with one form for each action.
struct AccountPages: Sendable {
    let owner: AccountOwner
    let devices: [(device: AccountView.Device, seen: LastSeen.Activity?)]
    let agentGrants: [AgentGrant]
    let agentRoomLabels: [RoomID: RoomLabel]
    /// The section that lists the user's external identities.
    let linkedAccounts: HTML
    /// The action for which a client opened the page, which is given prominence.
    let action: AccountAction?
    /// The device whose client opened the page, if the client named it.
    let requestingDevice: DeviceID?
    let erasureNeedsApproval: Bool
    let language: PageLanguage
    let server: String
    /// Whether the login policy lets the user have a local password.
    let maySetPassword: Bool
    let passwordCharactersMin: Int
    let allowsAppPasswords: Bool
    /// Whether browsers can use passkeys with this server.
    let hasPasskeys: Bool
    /// The address of the console, or nil if the user has no administrative role.
    let consoleURL: String?

    private var strings: AccountStrings { .of(language) }

    func response(note: String?, problem: MatrixError?) -> HTTPResponse {
        let message: HTML =
            problem.map(LoginStrings.of(language).alert)
            ?? note.map { "<p class=\"note\" role=\"status\">\($0)</p>" } ?? ""
        let console: HTML? = consoleURL.map { " · <a href=\"\($0)\">\(strings.console)</a>" }
        let sections = sections
        let links = sections.map { "<a href=\"#\($0.id)-section\">\($0.title)</a>" as HTML }
        let cards = sections.map { "<section id=\"\($0.id)-section\">\($0.html)</section>" as HTML }
        return Page(
            title: strings.account,
            status: problem?.status ?? 200,
            language: language,
            layout: .custom(.account),
            content: """
                <header><div>\(Branding.current?.html ?? "")
                \(form(.leave, strings.signOutOfPage, isQuiet: true))</div></header>
                <main>
                <div class="title"><h1>\(strings.account)</h1>
                <p>\(LoginStrings.of(language).signedInAs.filled(with: owner.authenticatedUser.userID.raw))\
                \(console ?? "")</p></div>
                <nav aria-label="\(strings.account)">\(HTML(joining: links))</nav>
                <div>\(message)
                \(HTML(joining: cards))</div>
                </main>
                """
        ).response.withRetryAfter(from: problem)
    }

    /// The sections that apply to this user. The section for which a client opened the page is first.
    private var sections: [(id: String, title: String, html: HTML)] {
        let all: [(id: String, title: String, html: HTML)] = [
            ("reset", strings.reset, action == .reset ? resetSection : ""),
            ("devices", strings.devicesHeading, deviceSection),
            ("factors", strings.factors, factorSection),
            ("password", LoginStrings.of(language).password, maySetPassword ? passwordSection : ""),
            ("app-passwords", strings.appPasswords, appPasswordSection),
            ("agents", AgentStrings.of(language).heading, agentSection),
            ("linked-accounts", ProviderStrings.of(language).linkedAccounts, linkedAccounts),
            ("files", FileStrings.of(language).heading, filesSection),
            ("reset", strings.reset, action == .reset ? "" : resetSection),
            ("close", strings.deactivate, deactivationSection),
        ]
        return all.filter { !$0.html.text.allSatisfy(\.isWhitespace) }
    }

    private func list(_ rows: [HTML], whenEmpty text: String) -> HTML {
        rows.isEmpty ? "<p class=\"empty\">\(text)</p>" : "<ul>\(HTML(joining: rows))</ul>"
    }

    func form(
        _ change: AccountChange,
        _ button: String,
        isQuiet: Bool = false,
        _ fields: HTML = ""
    ) -> HTML {
        // Irreversible actions have a warning style.
        let buttonClass = change == .close ? "grave" : isQuiet ? "quiet" : "main"
        return """
            <form method="post" action="account">
            \(fields)
            <input type="hidden" name="do" value="\(change.rawValue)">
            <button class="\(buttonClass)">\(button)</button>
            </form>
            """
    }

    // MARK: Sections

    private var deviceSection: HTML {
        let rows = devices.map { device, seen in
            let field: HTML =
                "<input type=\"hidden\" name=\"device\" value=\"\(device.id.raw)\">"
            return """
                <li><div><strong>\(device.name ?? device.id.raw)</strong><br>
                <span class="small">\(device.id.raw)\(seen.map { " · \($0.address) · \(Self.formatted($0.time))" } ?? "")</span></div>
                \(form(.removeDevice, strings.logOut, isQuiet: true, field))</li>
                """ as HTML
        }
        return """
            <h2 id="devices">\(strings.devicesHeading)</h2>
            <p>\(strings.whyDevices)</p>
            \(list(rows, whenEmpty: strings.noDevices))
            <p class="small">\(strings.signOutEverywhereEffect)</p>
            \(form(.leaveEverywhere, strings.signOutEverywhere, isQuiet: true))
            """
    }

    private var factorSection: HTML {
        let authenticator =
            owner.factors.authenticator == nil
            ? "\(form(.beginAuthenticator, strings.setUpAuthenticator))"
            : """
            <p>\(strings.hasAuthenticator)</p>
            <div class="actions">\(form(.beginAuthenticator, strings.replaceAuthenticator, isQuiet: true))
            \(form(.removeAuthenticator, strings.removeAuthenticator, isQuiet: true))</div>
            """ as HTML
        let left = owner.factors.recoveryCodes.count
        let codes: HTML =
            owner.factors.requiresSecondFactor
            ? """
            <h3>\(strings.recoveryCodes)</h3>
            <p>\(strings.codesLeft.filled(with: String(left)))</p>
            \(form(.newRecoveryCodes, strings.newRecoveryCodes, isQuiet: true))
            """ : ""
        let (tone, state) =
            owner.factors.requiresSecondFactor ? ("good", strings.isOn) : ("warn", strings.isOff)
        return """
            <h2 id="factors">\(strings.factors) <span class="badge \(tone)">\(state)</span></h2>
            <p>\(strings.whyFactors)</p>
            <h3>\(strings.authenticator)</h3>
            \(authenticator)
            \(passkeys)
            \(codes)
            """
    }

    private var appPasswordSection: HTML {
        let rows = owner.factors.appPasswords.map { password in
            let name = Base64.encode(password.mac, urlSafe: true)
            let end: HTML =
                password.expiresAt == .zero
                ? "" : "<br>\(strings.until.filled(with: Self.formatted(password.expiresAt)))"
            return """
                <li><div><strong>\(password.name)</strong><br>
                <span class="small">\(Self.formatted(password.createdAt))\(end)</span></div>
                \(form(
                    .removeAppPassword,
                    strings.revoke,
                    isQuiet: true,
                    "<input type=\"hidden\" name=\"password\" value=\"\(name)\">"
                ))</li>
                """ as HTML
        }
        let fields: HTML = """
            <label for="name">\(strings.appPasswordFor)</label>
            <input id="name" name="name" maxlength="100" autocomplete="off" required>
            <label for="days">\(strings.days)</label>
            <input id="days" name="days" type="number" min="1" max="3650" autocomplete="off">
            """
        let creation: HTML =
            allowsAppPasswords
            ? form(.addAppPassword, strings.addAppPassword, isQuiet: true, fields)
            : "<p>\(strings.appPasswordsDisabled)</p>"
        return """
            <h2 id="app-passwords">\(strings.appPasswords)</h2>
            <p>\(strings.whyAppPasswords)</p>
            \(list(rows, whenEmpty: strings.noAppPasswords))
            \(creation)
            """
    }

    private var passwordSection: HTML {
        // Password managers store the new password under the name in this hidden field.
        let field: HTML = """
            <input name="user" value="\(owner.authenticatedUser.userID.raw)" autocomplete="username" hidden>
            <label for="new">\(LoginStrings.of(language).newPassword)</label>
            <input id="new" name="new" type="password" autocomplete="new-password" required \
            aria-describedby="rule">
            <p class="small" id="rule">\(LoginStrings.of(language).passwordRule.filled(with: String(passwordCharactersMin)))</p>
            <label><input type="checkbox" name="keep_devices" value="yes"> \(strings.keepDevices)</label>
            """
        return """
            <h2 id="password">\(LoginStrings.of(language).password)</h2>
            \(form(.changePassword, strings.changePassword, isQuiet: true, field))
            """
    }

    private var resetSection: HTML {
        let options = devices.map { device, _ in
            let state: HTML = device.id == requestingDevice || devices.count == 1 ? " selected" : ""
            let label = device.name.map { "\(device.id.raw) (\($0))" } ?? device.id.raw
            return "<option value=\"\(device.id.raw)\"\(state)>\(label)</option>" as HTML
        }
        let field: HTML = """
            <label for="reset-device">\(strings.resetDevice)</label>
            <select id="reset-device" name="device" required><option></option>\(HTML(joining: options))</select>
            """
        return """
            <h2 id="reset">\(strings.reset)</h2>
            <p>\(strings.whyReset)</p>
            \(form(.allowReset, strings.allowReset, isQuiet: action != .reset, field))
            """
    }

    private var deactivationSection: HTML {
        let fields: HTML = """
            <label for="sure">\(strings.typeName)</label>
            <input id="sure" name="sure" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            <label><input type="checkbox" name="erase" value="yes"> \(strings.erase)</label>
            <p>\(erasureNeedsApproval ? language.erasureAfterApproval : language.erasureAtOnce)</p>
            """
        return """
            <h2 id="close">\(strings.deactivate)</h2>
            <p>\(strings.deactivationWarning)</p>
            <details\(action == .deactivation ? " open" : "")><summary>\(strings.deactivate)…</summary>
            \(form(.close, strings.deactivateNow, isQuiet: true, fields))
            </details>
            """
    }

    /// Formats a time in UTC, in a form that does not depend on the reader's locale.
    static func formatted(_ time: WallTime) -> String {
        let text = utc(time)
        return "\(text.prefix(10)) \(text.dropFirst(11).prefix(5)) UTC"
    }

    // MARK: Other pages

    static func left(_ language: PageLanguage) -> HTTPResponse {
        let strings = AccountStrings.of(language)
        return Page(
            title: strings.signedOut,
            language: language,
            content: """
                <h1>\(strings.signedOut)</h1>
                <a class="button" href="account">\(LoginStrings.of(language).login)</a>
                """
        ).response
    }

    static func deactivated(_ language: PageLanguage) -> HTTPResponse {
        let strings = AccountStrings.of(language)
        return Page(
            title: strings.deactivated,
            language: language,
            content: "<h1>\(strings.deactivated)</h1><p>\(strings.deactivatedEffect)</p>"
        ).response
    }

    static func authenticator(
        _ form: LoginForm,
        _ account: AccountView,
        isWrong: Bool
    ) -> HTTPResponse {
        let strings = FactorStrings.of(form.language)
        let note: HTML =
            isWrong ? "<p id=\"problem\" role=\"alert\">\(form.strings.wrongCode)</p>" : ""
        // The field gets the focus only after an error, so that a first-time reader starts at the
        // top of the page.
        let focus: HTML =
            isWrong ? " autofocus aria-invalid=\"true\" aria-describedby=\"problem\"" : ""
        return Page(
            title: strings.setUp,
            status: isWrong ? 403 : 200,
            language: form.language,
            content: """
                <h1>\(strings.setUp)</h1>
                \(AuthenticatorQRCode(form.login.newSecret, form.server, account.userID, strings).html)
                <form method="post" action="account">
                \(note)
                <label for="code">\(strings.firstCode)</label>
                <input id="code" name="code" inputmode="numeric" autocomplete="one-time-code" required\(focus)>
                \(account.signOutChoice(in: form.language))
                \(form.stateField)
                <input type="hidden" name="do" value="\(AccountChange.setAuthenticator.rawValue)">
                <button>\(strings.verify)</button>
                </form>
                <p><a href="account">\(form.strings.cancel)</a></p>
                """
        ).response
    }

    static func codes(_ codes: [String], _ language: PageLanguage) -> HTTPResponse {
        let strings = FactorStrings.of(language)
        return Page(
            title: strings.recoveryCodes,
            language: language,
            content: """
                \(RecoveryCodeList(codes, strings).html)
                <a class="button" href="account">\(strings.codesSaved)</a>
                """
        ).response
    }

    static func appPassword(
        _ text: String,
        _ name: String,
        _ language: PageLanguage
    ) -> HTTPResponse {
        let strings = AccountStrings.of(language)
        return Page(
            title: strings.appPasswords,
            language: language,
            content: """
                <h1>\(strings.newAppPassword.filled(with: name))</h1>
                <p><code>\(text)</code></p>
                <p>\(strings.shownOnce)</p>
                <a class="button" href="account">\(strings.done)</a>
                """
        ).response
    }
}
