import HTTPService
package import IdentityProviders
import Logging
package import MatrixModel
import Primitives
import Synchronization
import Testing

/// A fake OpenID Connect provider on the loopback interface, which logs in any user that a test
/// names.
package final class IdentityProvider: Sendable {
    private struct State: Sendable {
        /// The claims for each authorisation code. A code can be used once.
        var codes: [String: JSONValue] = [:]
        var isDown = false
        /// The subject of each refresh token. A token can be used once.
        var refreshTokens: [String: String] = [:]
        var issuedCount = 0

        mutating func refreshToken(for subject: String) -> JSONValue {
            issuedCount += 1
            refreshTokens["r\(issuedCount)"] = subject
            return .string("r\(issuedCount)")
        }
    }

    private let state = Mutex(State())
    private static let key = SigningKey(
        version: "1",
        seed: [UInt8](repeating: 5, count: 32)
    )!
    private let server: HTTPServer
    package let id: String
    package let issuer: String

    /// Returns the server's configuration for this provider.
    package func settings(_ adjust: (inout OpenIDProvider) -> Void = { _ in }) -> OpenIDProvider {
        var provider = OpenIDProvider(
            id: id,
            title: "The \(id)",
            issuer: issuer,
            clientID: "warbler",
            clientSecret: "s3"
        )
        provider.allowsPrivateAddress = true
        adjust(&provider)
        return provider
    }

    package static func with(
        _ id: String = "company",
        _ body: (IdentityProvider) async throws -> Void
    ) async throws {
        let provider = try await IdentityProvider(id)
        let outcome: Result<Void, any Error>
        do { outcome = .success(try await body(provider)) } catch { outcome = .failure(error) }
        await provider.server.stop(withinMilliseconds: 100)
        try outcome.get()
    }

    private final class Box: Sendable {
        let provider = Mutex<IdentityProvider?>(nil)
    }

    private init(_ id: String) async throws {
        self.id = id
        var logger = Logger(label: "provider")
        logger.logLevel = .error
        let box = Box()
        var router = Router<HTTPRoute>()
        for method in [HTTPMethod.get, .post] {
            router.add(
                method,
                "/{path...}",
                HTTPRoute { request, responder in
                    let response = box.provider.withLock { $0 }?.response(request)
                    responder.respond(response ?? HTTPResponse(status: 500, json: []))
                }
            )
        }
        let server = try HTTPServer(
            listeners: [HTTPListener(host: "127.0.0.1", port: 0)],
            router: router,
            logger: logger
        )
        self.server = server
        issuer = "http://127.0.0.1:\(try await server.start()[0].port)"
        box.provider.withLock { $0 = self }
    }

    package func setDown(_ isDown: Bool) { state.withLock { $0.isDown = isDown } }

    /// Revokes a user's refresh tokens, as a provider does when the user is disabled.
    package func disable(_ subject: String) {
        state.withLock { $0.refreshTokens = $0.refreshTokens.filter { $0.value != subject } }
    }

    private func response(_ request: HTTPRequest) -> HTTPResponse {
        if state.withLock({ $0.isDown }) { return HTTPResponse(status: 503, json: []) }
        let body: JSONValue? =
            switch request.parameters["path"] ?? "" {
            case ".well-known/openid-configuration":
                [
                    "issuer": .string(issuer), "authorization_endpoint": .string(issuer + "/login"),
                    "token_endpoint": .string(issuer + "/token"),
                    "jwks_uri": .string(issuer + "/keys"),
                    "scopes_supported": ["openid", "offline_access"],
                ]
            case "keys":
                [
                    "keys": [
                        [
                            "kty": "OKP", "crv": "Ed25519", "kid": "k",
                            "x": .string(Base64.encode(Self.key.publicKey, urlSafe: true)),
                        ]
                    ]
                ]
            case "token":
                state.withLock { state -> JSONValue? in
                    let fields = (try? request.formItems) ?? []
                    if let token = fields.first(where: { $0.name == "refresh_token" })?.value {
                        guard let subject = state.refreshTokens.removeValue(forKey: token) else {
                            return nil
                        }
                        let next = state.refreshToken(for: subject)
                        return ["access_token": "a", "refresh_token": next]
                    }
                    let code = fields.first { $0.name == "code" }?.value ?? ""
                    guard let claims = state.codes.removeValue(forKey: code) else { return nil }
                    let token = state.refreshToken(for: claims["sub"]?.string ?? "")
                    return ["id_token": .string(Self.sign(claims)), "refresh_token": token]
                }
            default: nil
            }
        return body.map { HTTPResponse(json: $0.serialized()) }
            ?? HTTPResponse(status: 400, json: Array(#"{"error":"invalid_grant"}"#.utf8))
    }

    package static func sign(_ claims: JSONValue) -> String {
        let header: JSONValue = ["alg": "EdDSA", "kid": "k"]
        let text = [header, claims].map { Base64.encode($0.serialized(), urlSafe: true) }
            .joined(separator: ".")
        return text + "." + Base64.encode(try! key.sign(Array(text.utf8)), urlSafe: true)
    }

    package func claims(of subject: String, now: Int64) -> JSONValue {
        Self.claims(of: subject, by: issuer, now: now)
    }

    /// Returns the claims that every token of a provider contains.
    package static func claims(of subject: String, by issuer: String, now: Int64) -> JSONValue {
        [
            "iss": .string(issuer), "aud": "warbler", "sub": .string(subject),
            "iat": .integer(now), "exp": .integer(now + 300),
        ]
    }

    /// Returns a signed back-channel logout token for `subject`.
    package static func logoutToken(
        of subject: String,
        by issuer: String,
        named id: String,
        now: Int64
    ) -> String {
        var claims = claims(of: subject, by: issuer, now: now)
        claims["jti"] = .string(id)
        let event = "http://schemas.openid.net/event/backchannel-logout"
        claims["events"] = .object([.init(event, [:])])
        return sign(claims)
    }

    /// Logs in the user of a browser that was redirected to this provider, and returns the callback
    /// parameters.
    package func logIn(
        _ subject: String,
        named name: String,
        _ browser: Browser,
        now: Int64,
        _ more: [(String, JSONValue)] = []
    ) throws -> [String: String] {
        #expect(browser.header("Location")?.hasPrefix(issuer + "/login?") == true)
        var claims = claims(of: subject, now: now)
        claims["preferred_username"] = .string(name)
        claims["nonce"] = .string(try #require(browser.answer("nonce")))
        claims["auth_time"] = .integer(now)
        for (name, value) in more { claims[name] = value }
        return state.withLock { state in
            let code = "c\(subject)\(state.codes.count)\(claims["nonce"]?.string ?? "")"
            state.codes[code] = claims
            return ["code": code, "state": browser.answer("state") ?? ""]
        }
    }
}
