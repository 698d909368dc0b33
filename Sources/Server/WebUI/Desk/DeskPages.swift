import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

/// Where `warbler login` sends people. Between its first page and its last two lies the login page.
extension Endpoint {
    static let deskPage = Endpoint(
        .get,
        "/warbler/device",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        work: .page { call in
            let language = PageLanguage(call)
            guard let typed = try OAuthFields(call.request.queryItems)["user_code"] else {
                return Page.askingForCode(in: language, wasWrong: false)
            }
            let code = DeviceGrant.plain(typed)
            guard call.accounts.deviceGrant.isAlive(code, now: call.time),
                try await call.gateway.reading.deskApproval(of: code) == nil
            else { return Page.askingForCode(in: language, wasWrong: true) }
            // Whoever finds a browser logged in has neither password nor second factor.
            return try await call.beginLogin(for: .desk(code: code), in: language, anew: true)
        }
    )
}

extension Page {
    fileprivate static func askingForCode(in language: PageLanguage, wasWrong: Bool) -> HTTPResponse
    {
        let words = DeskWords.of(language)
        let note: HTML = wasWrong ? "<p id=\"problem\" role=\"alert\">\(words.wrongCode)</p>" : ""
        let field: HTML = wasWrong ? " aria-invalid=\"true\" aria-describedby=\"problem\"" : ""
        return Page(
            title: words.title,
            status: wasWrong ? 400 : 200,
            language: language,
            content: """
                <h1>\(words.title)</h1>
                <form action="device">
                \(note)
                <label for="code">\(words.code)</label>
                <input id="code" name="user_code" autocomplete="off" autocapitalize="characters" spellcheck="false" \
                required autofocus\(field)>
                <button>\(FactorWords.of(language).goOn)</button>
                </form>
                """
        ).response
    }
}

extension AccountCall {
    func deskQuestion(_ code: String, on form: LoginForm) -> HTTPResponse {
        let (words, user) = (DeskWords.of(form.language), form.login.person?.userID)
        let role = user.map { gateway.role(of: $0) } ?? .person
        let isNear = accounts.deviceGrant.wasAskedFor(
            code,
            from: request.remoteAddress.household.description
        )
        let warning: HTML = isNear ? "" : "<p id=\"problem\" role=\"alert\">\(words.elsewhere)</p>"
        return form.page(
            words.question,
            status: 200,
            """
            <h1>\(words.question)</h1>
            <p>\(form.words.youAre.filled(with: user?.raw ?? ""))</p>
            <p>\(words.whatItMay.filled(with: role.name))</p>
            <p class="note">\(words.onlyIfYours)<br><code>\(Base32.grouped(code, by: "-"))</code></p>
            \(warning)
            <form method="post" action="login">
            \(form.carried)
            <button name="answer" value="allow">\(words.allow)</button>
            <button name="answer" value="refuse" class="quiet">\(form.words.cancel)</button>
            </form>
            """
        )
    }

    /// Makes the code theirs, and shows what their terminal has to bring.
    func approve(
        _ code: String,
        by person: ProvenPerson,
        during login: PageLogin
    ) async throws -> HTTPResponse {
        let form = form(of: login)
        let over = Page.askingForCode(in: form.language, wasWrong: true)
        guard accounts.deviceGrant.isAlive(code, now: time) else { return over }
        let approval = DeskApproval(
            userID: person.userID,
            passwordVersion: person.passwordVersion,
            expiresAt: time.adding(milliseconds: DeviceGrant.codeLifetime)
        )
        do throws(MatrixError) {
            try await perform(.approveDeskCode(ApproveDeskCode(code, approval)), in: .control)
        } catch {
            guard error.code == .forbidden else { throw error }
            return over
        }
        let words = DeskWords.of(form.language)
        let answer = Base32.grouped(
            accounts.deviceGrant.answer(to: code, by: person.userID),
            by: "-"
        )
        return form.page(
            words.typeThis,
            status: 200,
            """
            <h1>\(words.typeThis)</h1>
            <p class="note"><strong><code>\(answer)</code></strong></p>
            <p>\(words.tellNobody)</p>
            """
        )
    }
}
