import Accounts
import Encryption
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Platform
import Primitives
import Reading

/// What My account looks like: one page with a form for everything that can be done.
struct AccountPages: Sendable {
    let owner: AccountOwner
    let devices: [(device: AccountView.Device, seen: LastSeen.Sighting?)]
    /// What they can log in with as well.
    let elsewhere: HTML
    /// What a client sent its user here for: it stands first.
    let action: AccountAction?
    let language: PageLanguage
    let server: String
    /// Whether browsers have any of this server.
    let hasPasskeys: Bool

    private var words: AccountWords { .of(language) }

    func response(note: String?, problem: MatrixError?) -> HTTPResponse {
        let reset = action == .reset ? resetSection : ""
        let told: HTML =
            problem.map(LoginWords.of(language).alert)
            ?? note.map { "<p class=\"note\" role=\"status\">\($0)</p>" } ?? ""
        return Page(
            title: words.account,
            status: problem?.status ?? 200,
            language: language,
            content: """
                <h1>\(words.account)</h1>
                <p>\(LoginWords.of(language).youAre.filled(with: owner.person.userID.raw))</p>
                \(told)
                \(reset)
                \(deviceSection)
                \(factorSection)
                \(appPasswordSection)
                \(elsewhere)
                \(passwordSection)
                \(action == .reset ? "" : resetSection)
                \(closingSection)
                <footer>\(form(.leave, words.leave, isQuiet: true))</footer>
                """
        ).response.saying(whenToRetry: problem)
    }

    func form(
        _ change: AccountChange,
        _ button: String,
        isQuiet: Bool = false,
        _ fields: HTML = ""
    ) -> HTML {
        // What nobody can take back looks like it.
        let look = change == .close ? "grave" : isQuiet ? "quiet" : "main"
        return """
            <form method="post" action="account">
            \(fields)
            <input type="hidden" name="do" value="\(change.rawValue)">
            <button class="\(look)">\(button)</button>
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
                <span class="small">\(device.id.raw)\(seen.map { " · \($0.address) · \(Self.moment($0.time))" } ?? "")</span></div>
                \(form(.removeDevice, words.logOut, isQuiet: true, field))</li>
                """ as HTML
        }
        return """
            <h2 id="devices">\(words.devicesHeading)</h2>
            <ul>\(HTML(joining: rows))</ul>
            <p class="small">\(words.leaveEverywhereEffect)</p>
            \(form(.leaveEverywhere, words.leaveEverywhere, isQuiet: true))
            """
    }

    private var factorSection: HTML {
        let authenticator =
            owner.factors.authenticator == nil
            ? "\(form(.beginAuthenticator, words.setUpAuthenticator))"
            : """
            <p>\(words.hasAuthenticator)</p>
            \(form(.beginAuthenticator, words.replaceAuthenticator, isQuiet: true))
            \(form(.removeAuthenticator, words.removeAuthenticator, isQuiet: true))
            """ as HTML
        let left = owner.factors.recoveryCodes.count
        let codes: HTML =
            owner.factors.areAsked
            ? """
            <p>\(words.codesLeft.filled(with: String(left)))</p>
            \(form(.newRecoveryCodes, words.newRecoveryCodes, isQuiet: true))
            """ : ""
        return """
            <h2 id="factors">\(words.factors)</h2>
            <p>\(words.whyFactors)</p>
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
                ? "" : "<br>\(words.until.filled(with: Self.moment(password.expiresAt)))"
            return """
                <li><div><strong>\(password.name)</strong><br>
                <span class="small">\(Self.moment(password.createdAt))\(end)</span></div>
                \(form(
                    .removeAppPassword,
                    words.revoke,
                    isQuiet: true,
                    "<input type=\"hidden\" name=\"password\" value=\"\(name)\">"
                ))</li>
                """ as HTML
        }
        let fields: HTML = """
            <label for="name">\(words.appPasswordFor)</label>
            <input id="name" name="name" maxlength="100" autocomplete="off" required>
            <label for="days">\(words.days)</label>
            <input id="days" name="days" type="number" min="1" max="3650" autocomplete="off">
            """
        return """
            <h2 id="app-passwords">\(words.appPasswords)</h2>
            <p>\(words.whyAppPasswords)</p>
            <ul>\(HTML(joining: rows))</ul>
            \(form(.addAppPassword, words.addAppPassword, isQuiet: true, fields))
            """
    }

    private var passwordSection: HTML {
        // Password managers store it under this name.
        let field: HTML = """
            <input name="user" value="\(owner.person.userID.raw)" autocomplete="username" hidden>
            <label for="new">\(LoginWords.of(language).newPassword)</label>
            <input id="new" name="new" type="password" autocomplete="new-password" required>
            <label><input type="checkbox" name="keep_devices" value="yes"> \(words.keepDevices)</label>
            """
        return """
            <h2 id="password">\(LoginWords.of(language).password)</h2>
            \(form(.changePassword, words.changePassword, isQuiet: true, field))
            """
    }

    private var resetSection: HTML {
        """
        <h2 id="reset">\(words.reset)</h2>
        <p>\(words.whyReset)</p>
        \(form(.allowReset, words.allowReset, isQuiet: action != .reset))
        """
    }

    private var closingSection: HTML {
        let fields: HTML = """
            <label for="sure">\(words.typeName)</label>
            <input id="sure" name="sure" autocomplete="off" autocapitalize="none" spellcheck="false" required>
            <label><input type="checkbox" name="erase" value="yes"> \(words.erase)</label>
            """
        return """
            <h2 id="close">\(words.close)</h2>
            <details\(action == .closing ? " open" : "")><summary>\(words.whyClose)</summary>
            \(form(.close, words.closeNow, isQuiet: true, fields))
            </details>
            """
    }

    /// As everybody reads it, wherever they are.
    static func moment(_ time: WallTime) -> String {
        let text = utc(time)
        return "\(text.prefix(10)) \(text.dropFirst(11).prefix(5)) UTC"
    }

    // MARK: Other pages

    static func left(_ language: PageLanguage) -> HTTPResponse {
        let words = AccountWords.of(language)
        return Page(
            title: words.left,
            language: language,
            content: """
                <h1>\(words.left)</h1>
                <a class="button" href="account">\(LoginWords.of(language).login)</a>
                """
        ).response
    }

    static func authenticator(
        _ form: LoginForm,
        _ userID: UserID,
        isWrong: Bool
    ) -> HTTPResponse {
        let words = FactorWords.of(form.language)
        let note: HTML =
            isWrong ? "<p id=\"problem\" role=\"alert\">\(form.words.wrongCode)</p>" : ""
        // Who sees it for the first time begins at the top.
        let focus: HTML =
            isWrong ? " autofocus aria-invalid=\"true\" aria-describedby=\"problem\"" : ""
        return Page(
            title: words.setUp,
            status: isWrong ? 403 : 200,
            language: form.language,
            content: """
                <h1>\(words.setUp)</h1>
                \(AuthenticatorPicture(form.login.newSecret, form.server, userID, words).html)
                <form method="post" action="account">
                \(note)
                <label for="code">\(words.firstCode)</label>
                <input id="code" name="code" inputmode="numeric" autocomplete="one-time-code" required\(focus)>
                \(form.carried)
                <input type="hidden" name="do" value="\(AccountChange.setAuthenticator.rawValue)">
                <button>\(words.verify)</button>
                </form>
                <p><a href="account">\(form.words.cancel)</a></p>
                """
        ).response
    }

    static func codes(_ codes: [String], _ language: PageLanguage) -> HTTPResponse {
        let words = FactorWords.of(language)
        return Page(
            title: words.recoveryCodes,
            language: language,
            content: """
                \(RecoveryCodeList(codes, words).html)
                <a class="button" href="account">\(words.haveWritten)</a>
                """
        ).response
    }

    static func appPassword(
        _ text: String,
        _ name: String,
        _ language: PageLanguage
    ) -> HTTPResponse {
        let words = AccountWords.of(language)
        return Page(
            title: words.appPasswords,
            language: language,
            content: """
                <h1>\(words.newAppPassword.filled(with: name))</h1>
                <p><code>\(text)</code></p>
                <p>\(words.shownOnce)</p>
                <a class="button" href="account">\(words.done)</a>
                """
        ).response
    }
}
