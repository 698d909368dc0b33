import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Providers
import Reading

/// Logging in with an account that people have elsewhere. The browser goes there by a link, since a page's forms lead
/// nowhere else, and comes back to an address for that provider alone.
extension Endpoint {
    static let toProvider = Endpoint(
        .get,
        "/warbler/provider/{provider}",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        work: .page { call in
            let fields = try OAuthFields(call.request.queryItems)
            let page = fields["login"] ?? ""
            let login = try call.loginUnderWay(page)
            return try await call.leave(
                for: try call.provider(),
                login,
                page,
                links: fields["link"] != nil
            )
        }
    )

    static let fromProvider = Endpoint(
        .get,
        "/warbler/callback/{provider}",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        work: .page { call in
            let fields = try OAuthFields(call.request.queryItems)
            let client = try call.provider()
            let now = call.time
            let notes = call.accounts.oauth
            guard let trip = ProviderTrip.open(fields["state"] ?? "", by: notes.trips, now: now),
                let secret = call.browser.secret,
                let login = PageLogin.open(
                    trip.page,
                    in: BrowserSession.digest(secret),
                    by: notes.logins,
                    now: now
                )
            else { throw PageProblem.stale }
            try call.admit(nil, at: login.listener)
            return try await call.comeBack(from: client, by: fields, on: trip, to: login)
        }
    )

    /// Where it goes on then: nothing of the provider's answer stays in the browser's address.
    static let afterProvider = Endpoint(
        .get,
        "/warbler/continue",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        work: .page { call in
            let fields = try OAuthFields(call.request.queryItems)
            let login = try call.loginUnderWay(fields["login"])
            guard let text = fields["error"], let problem = ProviderProblem(rawValue: text) else {
                return try await call.nextPage(of: login)
            }
            let provider = call.accounts.providers[fields["provider"] ?? ""]?.provider
            return call.form(of: login).problem(problem, at: provider?.title ?? "")
        }
    )
}

extension AccountCall {
    func provider() throws(PageProblem) -> OpenIDClient {
        guard let client = accounts.providers[path("provider")] else {
            throw .badRequest("Unknown OIDC provider")
        }
        return client
    }

    private func callback(of client: OpenIDClient) -> String {
        (settings.oauth?.issuer ?? "") + "callback/" + client.provider.id
    }

    fileprivate func leave(
        for client: OpenIDClient,
        _ login: PageLogin,
        _ page: String,
        links: Bool
    ) async throws -> HTTPResponse {
        let now = time
        let trip = ProviderTrip(
            login: OpenIDLogin(
                at: client.provider.id,
                // Somebody else may have left this browser logged in there.
                isAnew: links || login.needsFreshProof,
                now: now,
                secret: gateway.node.random(OpenIDLogin.secretCount)
            ),
            page: page,
            links: links
        )
        let state = trip.sealed(
            by: accounts.oauth.trips,
            now: now,
            nonce: gateway.node.random(Cipher.nonceCount)
        )
        do throws(OpenIDFailure) {
            let callback = callback(of: client)
            let address = try await client.address(
                for: trip.login,
                state: state,
                callback: callback
            )
            return Page.redirect(to: address)
        } catch {
            return goOn(with: login, after: note(error, client), at: client)
        }
    }

    fileprivate func comeBack(
        from client: OpenIDClient,
        by fields: OAuthFields,
        on trip: ProviderTrip,
        to login: PageLogin
    ) async throws -> HTTPResponse {
        // Each costs two calls.
        try gateway.limit(.loginPerAddress, ByteString(request.remoteAddress.network.description))
        let provider = client.provider
        let person: ForeignPerson
        do throws(OpenIDFailure) {
            person = try await client.person(
                in: { fields[$0] },
                to: trip.login,
                callback: callback(of: client)
            )
        } catch {
            return goOn(with: login, after: note(error, client), at: client)
        }
        let identity = ForeignIdentity(provider: provider.id, subject: person.subject)
        do {
            if trip.links { return try await link(identity, during: login) }
            let account = try await accounts.account(
                of: identity,
                making: provider.makesAccounts ? person : nil
            )
            try await gateway.follow(provider.id, giving: person.role, to: account.userID)
            var login = login
            login.person = ProvenPerson(
                userID: account.userID,
                passwordVersion: account.passwordVersion,
                // Else nobody knows how long ago they showed it there: they are asked before what is dangerous.
                provenAt: trip.login.isAnew
                    ? time : time.subtracting(milliseconds: 2 * BrowserSession.freshness),
                hasSecondFactor: person.hasSecondFactor
            )
            return goOn(with: login, at: client)
        } catch let problem as ForeignProblem {
            return goOn(with: login, after: ProviderProblem(problem), at: client)
        }
    }

    private func link(
        _ identity: ForeignIdentity,
        during login: PageLogin
    ) async throws -> HTTPResponse {
        var login = login
        guard case .question = try await step(of: &login), let person = login.person,
            isFresh(person)
        else { throw PageProblem.stale }
        try await accounts.link(identity, to: person.userID, byUser: true) { change in
            try await self.change(person, [change])
        }
        return Page.redirect(to: (settings.oauth?.issuer ?? "") + "account")
    }

    /// People are told what they can do; the log says what was wrong.
    private func note(_ failure: OpenIDFailure, _ client: OpenIDClient) -> ProviderProblem {
        if failure != .declined {
            gateway.note(ProviderFailure(client.provider.id, failure), request.template)
        }
        return ProviderProblem(failure)
    }

    private func goOn(
        with login: PageLogin,
        after problem: ProviderProblem? = nil,
        at client: OpenIDClient
    ) -> HTTPResponse {
        let sealed = form(of: login).sealed
        var address = (settings.oauth?.issuer ?? "") + "continue?login=" + sealed
        if let problem { address += "&error=\(problem.rawValue)&provider=\(client.provider.id)" }
        return Page.redirect(to: address)
    }
}

/// What the log says of a provider that let somebody down.
struct ProviderFailure: Error, CustomStringConvertible {
    let description: String
    init(_ provider: String, _ failure: OpenIDFailure) {
        description = "provider \(provider): \(failure.reason)"
    }
}

extension PageLogin {
    /// Whether what comes of it is for nobody but who is there now.
    fileprivate var needsFreshProof: Bool {
        switch purpose {
        case .client, .olderClient: false
        case .account, .confirmation, .desk: true
        }
    }
}
