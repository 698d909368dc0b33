import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

/// My account: what people look after by themselves.
extension Endpoint {
    static let accountPage = Endpoint(
        .get,
        "/warbler/account",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        work: .page { call in
            let fields = try OAuthFields(call.request.queryItems)
            let action = fields["action"].flatMap { AccountAction(rawValue: $0) }
            let language = PageLanguage(call, wished: fields["ui_locales"])
            guard let owner = try await call.accountOwner() else {
                let place = action == .reset ? PageLogin.Account.crossSigningReset : .everything
                return try await call.beginLogin(for: .account(place), in: language, anew: true)
            }
            return try await call.page(of: owner, in: language, asked: action)
        }
    )

    static let accountForm = Endpoint(
        .post,
        "/warbler/account",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        body: .filter,
        work: .page { call in
            let language = PageLanguage(call)
            guard call.isFromOwnPage else { throw PageProblem.stale }
            let fields = try OAuthFields(call.request.formItems)
            guard let owner = try await call.accountOwner() else {
                return try await call.beginLogin(
                    for: .account(.everything),
                    in: language,
                    anew: true
                )
            }
            guard let name = fields["do"], let change = AccountChange(rawValue: name) else {
                throw PageProblem.stale
            }
            // Whoever finds a browser open may look, and no more.
            guard call.isFresh(owner.person) || !change.isDangerous else {
                return try await call.beginLogin(
                    for: .account(.everything),
                    in: language,
                    anew: true
                )
            }
            do {
                return try await call.carryOut(change, fields, by: owner, in: language)
            } catch let problem as PageProblem {
                throw problem
            } catch {
                let problem = call.gateway.explanation(of: error, call.request.template)
                guard problem.status < 500 else { throw error }
                return try await call.page(of: owner, in: language, problem: problem)
            }
        }
    )
}

/// Whose account it is, and how this browser knows.
struct AccountOwner: Sendable {
    let person: ProvenPerson
    let account: AccountView
    let factors: Factors
}

/// What can be done there.
enum AccountChange: String, Sendable {
    case leave, removeDevice, leaveEverywhere
    case beginAuthenticator, setAuthenticator, removeAuthenticator, newRecoveryCodes
    case beginPasskey, addPasskey, removePasskey
    case addAppPassword, removeAppPassword
    case changePassword, allowReset, unlink, linkDirectory, close

    var isDangerous: Bool {
        switch self {
        case .leave, .removeDevice, .leaveEverywhere: false
        default: true
        }
    }
}

extension AccountCall {
    /// Nil where nobody is logged in, or no longer by what the account asks for.
    func accountOwner() async throws -> AccountOwner? {
        guard let person = browser.person else { return nil }
        var login = PageLogin(in: .zero, language: "", for: .account(.everything))
        login.person = person
        guard case .question = try await step(of: &login),
            let account = try await gateway.account(person.userID)
        else { return nil }
        return AccountOwner(person: person, account: account, factors: try account.factors())
    }

    fileprivate func carryOut(
        _ change: AccountChange,
        _ fields: OAuthFields,
        by owner: AccountOwner,
        in language: PageLanguage
    ) async throws -> HTTPResponse {
        let (person, words) = (owner.person, AccountWords.of(language))
        func done(_ note: String) async throws -> HTTPResponse {
            guard let now = try await accountOwner() else { return Page.redirect(to: "account") }
            return try await page(of: now, in: language, note: note)
        }
        switch change {
        case .leave:
            var page = AccountPages.left(language)
            page.headers += forgetPerson()
            return page
        case .removeDevice:
            guard let device = DeviceID(fields["device"] ?? "") else { throw PageProblem.stale }
            let removal = RemoveDevices(userID: person.userID, deviceIDs: [device])
            try await perform(.removeDevices(removal), confirmedBy: person)
            return try await done(words.deviceGone)
        case .leaveEverywhere:
            let revocation = RevokeCredentials(userID: person.userID)
            try await perform(.revokeCredentials(revocation), confirmedBy: person)
            var page = AccountPages.left(language)
            page.headers += forgetPerson()
            return page
        case .beginAuthenticator:
            let secret = gateway.node.random(AuthenticatorCode.secretCount)
            return authenticatorPage(secret, owner, language)
        case .setAuthenticator:
            return try await setAuthenticator(fields, owner, language)
        case .removeAuthenticator:
            // Codes are there for who has lost the rest.
            let rest: [FactorChange] = owner.factors.passkeys.isEmpty ? [.setRecoveryCodes([])] : []
            try await self.change(person, [.removeAuthenticator] + rest)
            return try await done(words.factorGone)
        case .newRecoveryCodes:
            let codes = freshRecoveryCodes()
            try await self.change(
                person,
                [.setRecoveryCodes(codes.map(accounts.oauth.written.mac))]
            )
            return AccountPages.codes(codes, language)
        case .beginPasskey: return newPasskeyPage(owner, language)
        case .addPasskey:
            if let page = try await addPasskey(fields, owner, language) { return page }
            return try await done(PasskeyWords.of(language).added)
        case .removePasskey:
            try await removePasskey(fields, owner)
            return try await done(PasskeyWords.of(language).removed)
        case .addAppPassword: return try await addAppPassword(fields, owner, language)
        case .removeAppPassword:
            guard let mac = Base64.decode(fields["password"] ?? "", urlSafe: true),
                mac.count <= Digest.count
            else { throw PageProblem.stale }
            try await self.change(person, [.removeAppPassword(mac)])
            return try await done(words.appPasswordGone)
        case .changePassword:
            return try await changePassword(fields, owner, language)
        case .allowReset:
            let approval = person.approval(
                of: Approval.crossSigningReset.name,
                until: time.adding(milliseconds: 10 * 60 * 1_000)
            )
            try await self.change(person, [.approve(approval)])
            return try await done(words.resetAllowed)
        case .linkDirectory:
            try await linkDirectory(person, by: fields, in: language)
            return try await done(DirectoryWords.of(language).linked.filled(with: directoryTitle))
        case .unlink:
            let identity = ForeignIdentity(
                provider: fields["provider"] ?? "",
                subject: fields["subject"] ?? ""
            )
            // Who leaves the organisation would keep the account.
            guard !identity.isOfDirectory else { throw PageProblem.stale }
            guard owner.factors.identities.contains(identity) else { throw PageProblem.stale }
            let isLast = owner.factors.identities == [identity]
            guard try !isLast || owner.account.hasPassword else {
                throw MatrixError.invalidParam(ProviderWords.of(language).passwordFirst)
            }
            try await accounts.unlink(identity, from: person.userID) { change in
                try await self.change(person, [change])
            }
            return try await goOn(person, in: language, ProviderWords.of(language).unlinked)
        case .close:
            guard UserID(fields["sure"] ?? "") == person.userID else {
                throw MatrixError.invalidParam(words.typeName)
            }
            let end = DeactivateAccount(userID: person.userID, erase: fields["erase"] != nil)
            if end.erase, try await !gateway.mayEraseItself(person.userID) {
                throw MatrixError.invalidParam(language.eraseLater)
            }
            do {
                try await gateway.keepingAnOwner(without: person.userID) {
                    try await perform(.deactivateAccount(end), confirmedBy: person)
                }
            } catch let error as MatrixError where error == .lastOwner {
                throw MatrixError.invalidParam(words.lastOwner)
            }
            if end.erase { try await gateway.erase(owner.account) }
            var page = AccountPages.left(language)
            page.headers += forgetPerson()
            return page
        }
    }

    private func setAuthenticator(
        _ fields: OAuthFields,
        _ owner: AccountOwner,
        _ language: PageLanguage
    ) async throws -> HTTPResponse {
        let login = try loginUnderWay(fields["login"])
        guard login.person?.userID == owner.person.userID else { throw PageProblem.stale }
        let codes: [String]
        do throws(MatrixError) {
            codes = try await setUpAuthenticator(
                login.newSecret,
                fields["code"] ?? "",
                of: owner.person
            )
        } catch {
            guard error.status == 403 else { throw error }
            return authenticatorPage(login.newSecret, owner, language, isWrong: true)
        }
        var person = owner.person
        person.hasSecondFactor = true
        var page = AccountPages.codes(codes, language)
        page.headers.append(remember(person, in: login.browser))
        return page
    }

    private func authenticatorPage(
        _ secret: [UInt8],
        _ owner: AccountOwner,
        _ language: PageLanguage,
        isWrong: Bool = false
    ) -> HTTPResponse {
        var login = PageLogin(
            in: BrowserSession.digest(browser.secret ?? ""),
            language: language.rawValue,
            for: .account(.everything)
        )
        login.person = owner.person
        login.newSecret = secret
        return AccountPages.authenticator(form(of: login), owner.person.userID, isWrong: isWrong)
    }

    private func addAppPassword(
        _ fields: OAuthFields,
        _ owner: AccountOwner,
        _ language: PageLanguage
    ) async throws -> HTTPResponse {
        let name = (fields["name"] ?? "").filter { !$0.isNewline }
        guard !name.isEmpty, name.utf8.count <= Factors.nameBytesMax else {
            throw MatrixError.invalidParam(AccountWords.of(language).nameMissing)
        }
        let (now, day) = (time, UInt64(86_400_000))
        let wish = (fields["days"] ?? "").filter { !$0.isWhitespace }
        guard let days = wish.isEmpty ? 0 : UInt64(wish), wish.isEmpty || 1...3_650 ~= days else {
            throw MatrixError.invalidParam(AccountWords.of(language).daysWrong)
        }
        let text = WrittenSecrets.appPassword(gateway.node.random(20))
        let password = Factors.AppPassword(
            mac: accounts.oauth.written.mac(text),
            name: name,
            createdAt: now,
            expiresAt: days == 0 ? .zero : now.adding(milliseconds: days * day)
        )
        try await change(owner.person, [.addAppPassword(password)])
        return AccountPages.appPassword(text, name, language)
    }

    private func changePassword(
        _ fields: OAuthFields,
        _ owner: AccountOwner,
        _ language: PageLanguage
    ) async throws -> HTTPResponse {
        let password = fields["new"] ?? ""
        try settings.checkNewPassword(password)
        let keepsDevices = fields["keep_devices"] != nil
        let change = Command.Action.passwordChange(
            of: owner.person.userID,
            to: try await accounts.passwords.hash(password, from: site),
            revoking: !keepsDevices
        )
        try await perform(change, confirmedBy: owner.person)
        tell(owner.person.userID, .passwordChanged)
        let words = AccountWords.of(language)
        let note = keepsDevices ? words.passwordChanged : words.passwordChangedAndRevoked
        return try await goOn(owner.person, in: language, note)
    }

    /// After what raised the version of the password: whoever did it stays in.
    private func goOn(
        _ person: ProvenPerson,
        in language: PageLanguage,
        _ note: String
    ) async throws -> HTTPResponse {
        guard let account = try await gateway.account(person.userID) else {
            throw PageProblem.stale
        }
        let now = ProvenPerson(
            userID: person.userID,
            // Not the latest: an administrator may have put them out meanwhile.
            passwordVersion: person.passwordVersion + 1,
            provenAt: person.provenAt,
            hasSecondFactor: person.hasSecondFactor
        )
        let owner = AccountOwner(person: now, account: account, factors: try account.factors())
        var page = try await page(of: owner, in: language, note: note)
        page.headers.append(remember(now, in: BrowserSession.digest(browser.secret ?? "")))
        return page
    }

    fileprivate func page(
        of owner: AccountOwner,
        in language: PageLanguage,
        asked action: AccountAction? = nil,
        note: String? = nil,
        problem: MatrixError? = nil
    ) async throws -> HTTPResponse {
        var login = PageLogin(
            in: BrowserSession.digest(browser.secret ?? ""),
            language: language.rawValue,
            for: .account(.everything)
        )
        login.person = owner.person
        return AccountPages(
            owner: owner,
            devices: try owner.account.devices().map { device in
                (device, gateway.lastSeen[owner.person.userID, device.id])
            },
            elsewhere: HTML(
                joining: [
                    directorySection(of: owner, in: language),
                    ForeignAccountSection(
                        owner.factors.identities.filter { !$0.isOfDirectory },
                        form(of: login)
                    ).html,
                ]
            ),
            action: action,
            language: language,
            server: settings.serverName,
            hasPasskeys: passkeySite != nil
        ).response(note: note, problem: problem)
    }
}
