package import Egress
import Encryption
import MatrixModel
package import Primitives
import Platform

/// Talks with one provider (OpenID Connect Core 1.0, authorization code flow). It keeps what the provider publishes,
/// and nothing of anybody's login.
package final class OpenIDClient: Sendable {
    package struct Clocks: Sendable {
        package var wall: @Sendable () -> WallTime = { .now }
        package var monotonic: @Sendable () -> MonotonicTime = { .now }
        package init() {}
    }

    /// Keys are fetched anew for a token that names another one, and no more often than this.
    private static let keysMilliseconds: UInt64 = 60_000
    /// Browsers are sent to a provider only if it answered so lately: else they would end up nowhere.
    private static let aliveMilliseconds: UInt64 = 1_000
    private static let limits = JSONLimits(bytes: 1 << 20, depth: 32, values: 50_000)

    package let provider: OpenIDProvider
    private let egress: EgressClient
    private let clocks: Clocks
    private let metadata: Fetched<ProviderMetadata>
    private let keys: Fetched<[PublishedKey]>

    package init(
        _ provider: OpenIDProvider,
        calling egress: EgressClient,
        clocks: Clocks = Clocks()
    ) {
        self.provider = provider
        self.egress = egress
        self.clocks = clocks
        let metadata = Fetched(now: clocks.monotonic) { () async throws(OpenIDFailure) in
            guard let url = provider.metadataURL else {
                throw .unavailable("`issuer` is not a valid URL")
            }
            let answer = try await Self.json(provider.request(.get, url), by: egress)
            return try ProviderMetadata(answer, of: provider)
        }
        self.metadata = metadata
        keys = Fetched(now: clocks.monotonic) { () async throws(OpenIDFailure) in
            let url = try await metadata.value().keys
            let answer = try await Self.json(provider.request(.get, url), by: egress)
            return (answer["keys"]?.elements ?? []).compactMap { PublishedKey($0) }
        }
    }

    private var seconds: Double { Double(clocks.wall().milliseconds) / 1_000 }

    // MARK: Logging in

    /// Where the browser goes to log in.
    /// - Parameters:
    ///   - state: comes back with the answer; holds the login, sealed.
    ///   - callback: where the answer goes, an address for this provider alone.
    package func address(
        for login: OpenIDLogin,
        state: String,
        callback: String
    ) async throws(OpenIDFailure) -> String {
        let known = try await metadata.value(notOlderThan: Self.aliveMilliseconds)
        let asksGroups = known.hasGroupsScope && !provider.roles.isEmpty
        var fields: [(name: String, value: String)] = [
            ("response_type", "code"), ("client_id", provider.clientID),
            ("redirect_uri", callback),
            ("scope", asksGroups ? "openid profile groups" : "openid profile"), ("state", state),
            ("nonce", login.nonce), ("code_challenge", login.challenge),
            ("code_challenge_method", "S256"),
        ]
        if login.isAnew { fields += [("prompt", "login"), ("max_age", "0")] }
        return PercentEncoding.add(fields, to: known.login)
    }

    /// Who came back from there.
    /// - Parameter answer: what the browser brought, a field by its name.
    package func person(
        in answer: (String) -> String?,
        to login: OpenIDLogin,
        callback: String
    ) async throws(OpenIDFailure) -> ForeignPerson {
        guard login.provider == provider.id else { throw .refused(.provider) }
        let metadata = try await metadata.value()
        switch answer("iss") {
        case let issuer? where !issuer.sameBytes(as: provider.issuer): throw .refused(.issuer)
        case nil where metadata.namesIssuer: throw .refused(.issuer)
        default: break
        }
        guard answer("error") == nil, let code = answer("code") else { throw .declined }
        let tokens = try await spend(code, of: login, callback, metadata)
        guard let text = tokens["id_token"]?.string else { throw .refused(.malformed) }
        let claims = try await claims(of: text)
        try judged { () throws(TokenFlaw) in
            try claims.checkLogin(login, at: provider, now: seconds)
        }
        let isNamed = claims.values[TokenClaims.name]?.string != nil
        let lacksGroups = !provider.roles.isEmpty && claims.values[TokenClaims.groups] == nil
        let wishes = isNamed && !lacksGroups ? nil : await wishes(of: claims, by: tokens, metadata)
        return try judged { () throws(TokenFlaw) in
            try claims.person(at: provider, wishing: wishes)
        }
    }

    private func spend(
        _ code: String,
        of login: OpenIDLogin,
        _ callback: String,
        _ metadata: ProviderMetadata
    ) async throws(OpenIDFailure) -> JSONValue {
        var fields: [(name: String, value: String)] = [
            ("grant_type", "authorization_code"), ("code", code), ("redirect_uri", callback),
            ("code_verifier", login.verifier),
        ]
        let (id, secret) = (provider.clientID, provider.clientSecret)
        var headers: [(name: String, value: String)] = []
        if metadata.wantsSecretInForm {
            fields += [("client_id", id), ("client_secret", secret)]
        } else {
            let pair = Base64.padded(
                (PercentEncoding.encode(id) + ":" + PercentEncoding.encode(secret)).utf8
            )
            headers = [("Authorization", "Basic " + pair)]
        }
        let form = EgressRequest.Method.post(
            Array(PercentEncoding.form(fields).utf8),
            type: "application/x-www-form-urlencoded"
        )
        var request = provider.request(form, metadata.token)
        request.headers += headers
        let answer = try await Self.call(request, by: egress)
        if answer.status == 200 { return try Self.parsed(answer) }
        switch (try? Self.parsed(answer))?["error"]?.string {
        case "invalid_grant": throw .refused(.code)
        case "invalid_client", "unauthorized_client":
            throw .unavailable(
                "the provider rejected the client credentials; check `client_id` and `client_secret`"
            )
        default: throw .unavailable("the provider's token endpoint returned HTTP \(answer.status)")
        }
    }

    /// What somebody would like to be called, where the token does not say. Without it they are known all the same.
    private func wishes(
        of claims: TokenClaims,
        by tokens: JSONValue,
        _ metadata: ProviderMetadata
    ) async -> JSONValue? {
        guard let url = metadata.person, let token = tokens["access_token"]?.string,
            token.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F })
        else { return nil }
        var request = provider.request(.get, url)
        request.headers.append(("Authorization", "Bearer " + token))
        guard let answer = try? await Self.json(request, by: egress),
            let subject = claims.values["sub"]?.string,
            answer["sub"]?.string?.sameBytes(as: subject) == true
        else { return nil }
        return answer
    }

    // MARK: Logging out

    /// Whose logout the provider tells of.
    package func logout(_ token: String) async throws(OpenIDFailure) -> OpenIDLogout {
        let claims = try await claims(of: token)
        return try judged { () throws(TokenFlaw) in try claims.logout(at: provider, now: seconds) }
    }

    // MARK: Tokens and calls

    private func claims(of text: String) async throws(OpenIDFailure) -> TokenClaims {
        let token = try judged { () throws(TokenFlaw) in try SignedToken(text) }
        var keys = try await keys.value()
        if token.keys(among: keys).isEmpty {
            keys = try await self.keys.value(notOlderThan: Self.keysMilliseconds)
        }
        return try judged { () throws(TokenFlaw) in try token.claims(signedBy: keys) }
    }

    private func judged<Value>(
        _ body: () throws(TokenFlaw) -> Value
    ) throws(OpenIDFailure) -> Value {
        do throws(TokenFlaw) { return try body() } catch { throw .refused(error) }
    }

    private static func call(
        _ request: EgressRequest,
        by egress: EgressClient
    ) async throws(OpenIDFailure) -> EgressAnswer {
        do throws(EgressFailure) { return try await egress.call(request) } catch {
            throw .unavailable(reason(for: error))
        }
    }

    private static func json(
        _ request: EgressRequest,
        by egress: EgressClient
    ) async throws(OpenIDFailure) -> JSONValue {
        let answer = try await call(request, by: egress)
        guard answer.status == 200 else {
            throw .unavailable("the provider returned HTTP \(answer.status)")
        }
        return try parsed(answer)
    }

    private static func parsed(_ answer: EgressAnswer) throws(OpenIDFailure) -> JSONValue {
        do throws(JSONError) { return try JSONValue(parsing: answer.body, limits: limits) } catch {
            throw .unavailable("the provider's response is not valid JSON")
        }
    }

    private static func reason(for failure: EgressFailure) -> String {
        switch failure {
        case .notAllowed:
            "the provider's address is not allowed; if the issuer is on a private network, set `allow_private_address`"
        default: "the request to the provider failed: \(failure)"
        }
    }
}
