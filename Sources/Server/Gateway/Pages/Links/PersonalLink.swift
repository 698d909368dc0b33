import Encryption
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

/// A link for one person: to begin with an account, or to get back into theirs. It names them, so it works once: then
/// the account is there, or has another password.
struct PersonalLink: Sendable, Hashable {
    enum Kind: UInt8, Sendable {
        case invitation = 1
        case rescue = 2
    }

    let kind: Kind
    let userID: UserID
    let isAdministrator: Bool
    /// Of who is rescued.
    let passwordVersion: UInt64
    /// Who made it from their desk: it works as long as they could make it again.
    let maker: UserID?
    /// The maker's `Factors.revocationCount`. Recovering the maker's account revokes the link.
    var makerRevocations: UInt64 = 0

    func sealed(by notes: SealedNotes, until end: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 128)
        writer.u8(kind.rawValue)
        writer.string(userID)
        writer.bool(isAdministrator)
        writer.varint(passwordVersion)
        if let maker {
            writer.string(maker)
            writer.varint(makerRevocations)
        }
        return notes.seal(writer.bytes, until: end, nonce: nonce)
    }

    /// Nil for what is none of ours, and for what is over.
    static func open(_ text: String, by notes: SealedNotes, now: WallTime) -> Self? {
        guard let note = notes.open(text.utf8, now: now) else { return nil }
        var reader = ByteReader(note.content)
        guard let number = try? reader.u8(), let kind = Kind(rawValue: number),
            let userID: UserID = try? reader.string(), let isAdministrator = try? reader.bool(),
            let version = try? reader.varint()
        else { return nil }
        return Self(
            kind: kind,
            userID: userID,
            isAdministrator: isAdministrator,
            passwordVersion: version,
            maker: try? reader.string(),
            makerRevocations: (try? reader.varint()) ?? 0
        )
    }
}

extension Endpoint {
    static let personalLink = Endpoint(
        .get,
        "/warbler/link",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        work: .page { call in
            let text = try OAuthFields(call.request.queryItems).need("token")
            let link = try await call.link(text)
            var page = call.page(of: link, text)
            page.headers.append(call.browserSecret().header)
            return page
        }
    )

    static let personalLinkForm = Endpoint(
        .post,
        "/warbler/link",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        rate: .loginPerAddress,
        body: .filter,
        work: .page { call in
            let fields = try OAuthFields(call.request.formItems)
            guard call.isFromOwnPage, let secret = call.browser.secret else {
                throw PageProblem.stale
            }
            let text = fields["token"] ?? ""
            let link = try await call.link(text)
            let person: ProvenPerson
            do {
                person = try await call.use(link, text, password: fields["password"] ?? "")
            } catch {
                let problem = call.gateway.explanation(of: error, call.request.template)
                return call.page(of: link, text, problem: problem)
            }
            // They go on to their account, where a second factor is asked for or set up.
            let login = PageLogin(
                in: BrowserSession.digest(secret),
                language: PageLanguage(call).rawValue,
                for: .account(.everything)
            )
            var begun = login
            begun.person = person
            return try await call.nextPage(of: begun)
        }
    )
}

extension Call {
    /// One that still works.
    fileprivate func link(_ text: String) async throws -> PersonalLink {
        let links = gateway.oauth.links
        guard let link = PersonalLink.open(text, by: links, now: time) else {
            throw PageProblem.linkIsOver
        }
        try admit(gateway.role(of: link.userID))
        let account = try await gateway.account(link.userID)
        switch link.kind {
        case .invitation: guard account == nil else { throw PageProblem.linkIsOver }
        case .rescue:
            guard let account, !account.isDeactivated,
                account.passwordVersion == link.passwordVersion
            else { throw PageProblem.linkIsOver }
        }
        if let maker = link.maker {
            let verdict = try await Access.decide(
                .desk(gateway.holder(maker).loggedInAnew),
                link.kind == .invitation ? .manageUsers : .supportUsers,
                on: gateway.holder(link.userID),
                giving: link.isAdministrator ? .owner : nil
            )
            guard verdict.answer == .yes,
                try await gateway.account(maker)?.factors().revocationCount == link.makerRevocations
            else { throw PageProblem.linkIsOver }
        }
        return link
    }

    fileprivate func use(
        _ link: PersonalLink,
        _ text: String,
        password: String
    ) async throws -> ProvenPerson {
        try settings.checkNewPassword(password)
        let hash = try await gateway.passwords.hash(password, from: site)
        let action: Command.Action
        switch link.kind {
        case .invitation:
            action = .createAccount(
                CreateAccount(
                    userID: link.userID,
                    passwordHash: hash,
                    isAdministrator: link.isAdministrator,
                    device: nil
                )
            )
        case .rescue:
            action = .confirmed(
                Confirmed(
                    userID: link.userID,
                    passwordVersion: link.passwordVersion,
                    action: .passwordChange(of: link.userID, to: hash, revoking: true)
                )
            )
        }
        // The same link again, since its answer was lost, does the same.
        let command = Command(
            id: CommandID(of: Array("link \(text)".utf8)),
            answerLifetime: Command.mintedLifetime,
            action: action
        )
        _ = try await gateway.perform(command, in: partition(of: link.userID))
        if link.kind == .rescue { tell(link.userID, .passwordChanged) }
        return ProvenPerson(
            userID: link.userID,
            passwordVersion: link.kind == .rescue ? link.passwordVersion + 1 : 0,
            provenAt: time
        )
    }

    fileprivate func page(
        of link: PersonalLink,
        _ text: String,
        problem: MatrixError? = nil
    ) -> HTTPResponse {
        let language = PageLanguage(self)
        let words = LinkWords.of(language)
        let title = link.kind == .invitation ? words.welcome : words.rescue
        let note = problem.map(LoginWords.of(language).alert) ?? ""
        return Page(
            title: title,
            status: problem?.status ?? 200,
            language: language,
            content: """
                <h1>\(title)</h1>
                <p>\(words.yourName.filled(with: link.userID.raw))</p>
                <form method="post" action="link">
                \(note)
                <input name="user" value="\(link.userID.raw)" autocomplete="username" hidden>
                <label for="password">\(LoginWords.of(language).newPassword)</label>
                <input id="password" name="password" type="password" autocomplete="new-password" required autofocus>
                <input type="hidden" name="token" value="\(text)">
                <button>\(words.goOn)</button>
                </form>
                """
        ).response.saying(whenToRetry: problem)
    }
}
