import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import Keyspace
import MatrixModel
import Platform
import Primitives

extension AccountCall {
    /// Gives the client what it came for. The browser stays logged in.
    func finish(_ login: PageLogin) async throws -> HTTPResponse {
        guard let person = login.person else { throw PageProblem.stale }
        try await recordLogin(of: person)
        var response: HTTPResponse
        switch login.purpose {
        case .client(let name, let request):
            let code = AuthorizationCode(
                id: gateway.node.random(AuthorizationCode.idCount),
                for: request,
                of: name,
                person,
                now: time
            )
            let text = code.sealed(
                by: accounts.oauth.codes,
                nonce: gateway.node.random(Cipher.nonceCount)
            )
            response = answer([("code", text)], to: request, of: login)
        case .olderClient(let address):
            let token = try await loginToken(for: person)
            response = Page.leave(
                to: PercentEncoding.add([("loginToken", token)], to: address.text),
                of: address,
                after: login
            )
        case .account(let place):
            let query = place == .crossSigningReset ? "?action=\(AccountAction.reset.rawValue)" : ""
            response = Page.redirect(to: "account" + query)
        case .confirmation(let confirmation):
            let until = time.adding(milliseconds: InteractiveSessions.lifetime)
            try await change(
                person,
                [.approve(person.approval(of: confirmation.name, until: until))]
            )
            response = form(of: login).confirmed
        case .desk(let code): return try await approve(code, by: person, during: login)
        }
        response.headers.append(remember(person, in: login.browser))
        return response
    }

    /// Nothing comes of it.
    func refuse(_ login: PageLogin) -> HTTPResponse {
        guard case .client(_, let request) = login.purpose else {
            return form(of: login).refused
        }
        let refusal = OAuthRefusal.Code.accessDenied.rawValue
        return answer([("error", refusal)], to: request, of: login)
    }

    /// Sends the browser back to the client.
    private func answer(
        _ answer: [(name: String, value: String)],
        to request: AuthorizationRequest,
        of login: PageLogin
    ) -> HTTPResponse {
        Page.leave(
            to: request.answer(answer, from: settings.oauth?.issuer ?? ""),
            of: request.redirect,
            after: login
        )
    }

    /// Changes what opens an account. It happens only while that is still the password that was shown.
    func change(
        _ person: ProvenPerson,
        _ changes: [FactorChange]
    ) async throws(MatrixError) {
        try await perform(
            .changeFactors(ChangeFactors(of: person.userID, changes)),
            confirmedBy: person
        )
        for change in changes {
            guard let (notice, name) = AccountNotice.of(change) else { continue }
            // The rest came along with it.
            return tell(person.userID, notice, about: name)
        }
    }
}
