import Credentials
import Encryption
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let key = SecretKey([UInt8](repeating: 7, count: 32))

/// Builds a client registration request and returns the parsed client.
private func registration(
    _ redirect: String,
    website: String = "https://example.com/",
    type: String = "native",
    more: String = ""
) throws -> OAuthClient {
    let body =
        #"{"client_name":"Pigeon","client_uri":"\#(website)","application_type":"\#(type)","#
        + #""redirect_uris":["\#(redirect)"]\#(more)}"#
    return try OAuthClient(registering: try JSONDocument(parsing: Array(body.utf8)).root)
}

/// Tests of OAuth client registration and of redirect URI validation.
@Suite("OAuth clients")
struct OAuthClientTests {
    @Test(
        "A native client may redirect to its own scheme, to loopback or to its own website",
        arguments: [
            "com.example.app:/callback", "com.example:/", "com.example:callback",
            "http://localhost/callback", "http://127.0.0.1/callback", "http://[::1]/callback",
            "https://example.com/callback", "https://app.example.com:5173/?query=value",
            // FluffyChat registers a port.
            "http://localhost:3001/login",
        ]
    )
    func native(redirect: String) throws {
        #expect(try registration(redirect).redirects.map(\.text) == [redirect])
    }

    @Test(
        "A native client may not redirect to any other address",
        arguments: [
            "example:/callback", "com.example.app://callback", "https://localhost/callback",
            "org.example:/", "com.examples:/", "https://example.com.evil.org/",
            "https://evilexample.com/", "https://user@example.com/", "https://example.com:x/",
            "https://example.com/#fragment", "https://evil.org\\\\@example.com/",
            "http://example.com/", "http://localhost.evil.org/", "http://localhost@evil.org/",
            "http://[::1]evil.org/", "http://127.0.0.1:99999/", "https:///callback",
            "javascript:alert(1)", "data:text/html,x", "//example.com/", "https://example.com/ x",
            "http://[::1]x80/", "",
        ]
    )
    func stray(redirect: String) throws {
        #expect(throws: OAuthError.self) { try registration(redirect) }
    }

    @Test("A web client may redirect only to its own website, and only over HTTPS")
    func web() throws {
        for redirect in ["https://example.com/", "https://app.example.com/?a=b"] {
            #expect(try registration(redirect, type: "web").redirects.count == 1)
        }
        for redirect in ["http://localhost/", "com.example:/", "http://example.com/"] {
            #expect(throws: OAuthError.self) { try registration(redirect, type: "web") }
        }
        for website in ["http://example.com", "https://me:you@example.com", "com.example:/", ""] {
            #expect(throws: OAuthError.self) {
                try registration("https://example.com/", website: website, type: "web")
            }
        }
    }

    @Test(
        "An agent cannot register a redirect that runs code, lacks TLS or disguises a website",
        arguments: [
            "javascript:alert(1)", "data:text/html,x", "http://example.com/", "https:evil.org",
            "https://a@evil.org/", "web+a:/", "intent://evil.org",
            "microsoft-edge:https://evil.org", "microsoft-edge-https://evil.org",
            "opera-http://evil.org", "x-safari-https://evil.org", "file:///a",
        ]
    )
    func unsafeAgent(redirect: String) throws {
        let body = try JSONDocument(parsing: #"{"redirect_uris":["a:/","\#(redirect)"]}"#).root
        #expect(throws: OAuthError.self) { try OAuthClient(registering: body, allowsAgents: true) }
    }

    @Test("A client ID encodes the registration, is the same on every node and cannot be forged")
    func identifier() throws {
        let clients = OAuthClients(key: key)
        let client = try registration("com.example.app:/")
        let id = clients.id(of: client)
        #expect(id == OAuthClients(key: key).id(of: try registration("com.example.app:/")))
        #expect(clients.client(id) == client)
        #expect(OAuthClients(key: SecretKey([UInt8](repeating: 8, count: 32))).client(id) == nil)
        for place in id.indices {
            var other = id
            other.replaceSubrange(place...place, with: id[place] == "A" ? "B" : "A")
            // The last Base64 character has unused bits.
            if let found = clients.client(other) {
                #expect(found == client && place == id.indices.last)
            }
        }
        for text in ["", "wbc_", "wbc_AAAA", "Element"] { #expect(clients.client(text) == nil) }
    }

    @Test("A client name is reduced to one line of limited length")
    func name() throws {
        let long = String(repeating: "é", count: 100)
        let client = try registration(
            "com.example:/",
            more: #","client_name#de":"Taube","grant_types":["authorization_code"],"contacts":[]"#
        )
        #expect(client.name == "Pigeon")
        let body =
            #"{"client_name":"a\n\#(long)","client_uri":"https://example.com","redirect_uris":["https://example.com"]}"#
        let other = try OAuthClient(registering: try JSONDocument(parsing: Array(body.utf8)).root)
        #expect(other.name.utf8.count <= OAuthClient.nameBytesMax)
        #expect(other.name.hasPrefix("aé"))
    }

    @Test("A loopback redirect may use any port but must match the registered host and path")
    func ports() throws {
        let client = try registration("http://localhost:3001/login")
        for port in ["", ":3001", ":49152"] {
            #expect(try client.redirect("http://localhost\(port)/login").target == .loopback)
        }
        for other in [
            "http://localhost:3001/", "http://127.0.0.1:3001/login", "https://localhost/login",
            "http://localhost:3001/login?x=y", "http://localhost:3001@evil.org/login",
        ] {
            #expect(throws: OAuthError.self) { try client.redirect(other) }
        }
        let site = try registration("https://example.com/a", type: "web")
        #expect(throws: OAuthError.self) { try site.redirect("https://example.com:444/a") }
        #expect(throws: OAuthError.self) { try site.redirect("https://example.com/b") }
    }
}

/// Tests of authorisation requests, authorisation codes, login form state and ID tokens.
@Suite("Authorisation requests and codes")
struct AuthorizationCodeTests {
    /// The PKCE code verifier from RFC 7636, appendix B.
    private let verifier = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"
    private let defaultFields = [
        ("response_type", "code"), ("code_challenge_method", "S256"),
        ("code_challenge", "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"), ("state", "a b&c"),
        ("scope", "urn:matrix:client:api:* urn:matrix:client:device:ABC"),
    ]

    private func request(
        _ changes: [String: String] = [:],
        to redirect: String = "com.example:/"
    ) throws -> AuthorizationRequest {
        var items = defaultFields.map { (name: $0.0, value: changes[$0.0] ?? $0.1) }
        items += changes.filter { change in !defaultFields.contains { $0.0 == change.key } }
            .map { (name: $0.key, value: $0.value) }
        return try AuthorizationRequest(
            try OAuthFields(items),
            from: "pigeon",
            to: try #require(RedirectAddress(redirect))
        )
    }

    @Test("Stable and unstable scope names are granted as requested, and unknown scopes are not")
    func scope() throws {
        let old = "urn:matrix:org.matrix.msc2967.client:"
        let granted = try OAuthScope("openid \(old)api:* email \(old)device:A-1")
        #expect(granted.text == "openid \(old)api:* \(old)device:A-1")
        #expect(granted.device == "A-1" && granted.includesOpenID)
        let new = "urn:matrix:client:"
        let both = try OAuthScope("\(new)api:* \(old)api:* \(new)device:B \(old)device:B")
        #expect(both.device == "B" && !both.includesOpenID)
        for wrong in [
            "", "openid", "\(new)api:*", "\(new)device:A", "\(new)api:* \(new)device:",
            "\(new)api:* \(new)device:A \(new)device:B", "\(new)api:* \(new)device:\"",
            "\(new)api:* \(new)device:" + String(repeating: "A", count: 256),
        ] {
            #expect(throws: OAuthError.self) { try OAuthScope(wrong) }
        }
    }

    @Test("Only valid authorisation code requests with an S256 PKCE challenge are accepted")
    func refused() throws {
        _ = try request()
        for (name, value) in [
            ("response_type", "token"), ("response_type", ""), ("code_challenge_method", "plain"),
            ("code_challenge_method", ""), ("code_challenge", verifier + "A"),
            ("code_challenge", ""), ("response_mode", "form_post"), ("scope", "openid"),
            ("state", String(repeating: "s", count: 5_000)),
        ] {
            #expect(throws: OAuthError.self, "\(name)=\(value)") { try request([name: value]) }
        }
        #expect(throws: OAuthError.self) { try OAuthFields([("scope", "a"), ("scope", "b")]) }
    }

    @Test(
        "The authorisation response uses the requested redirect URI and mode and includes the state"
    )
    func answer() throws {
        func address(_ request: AuthorizationRequest) -> String {
            request.response([("code", "x/y")], from: "https://t/")
        }
        let query = "code=x%2Fy&state=a%20b%26c&iss=https%3A%2F%2Ft%2F"
        #expect(address(try request()) == "com.example:/?" + query)
        #expect(
            address(try request(to: "https://example.com/?a=b"))
                == "https://example.com/?a=b&" + query
        )
        #expect(
            address(try request(["response_mode": "fragment"], to: "https://example.com/?a=b"))
                == "https://example.com/?a=b#" + query
        )
    }

    @Test("A code is valid for five minutes, and only for its client, redirect URI and verifier")
    func codes() throws {
        let notes = EncryptedTokenCodec(key: RotatingKey(fixed: key), for: .authorizationCode)
        let nonce = [UInt8](repeating: 1, count: Cipher.nonceCount)
        let code = AuthorizationCode(
            id: [UInt8](repeating: 2, count: AuthorizationCode.idCount),
            for: try request(["nonce": "n"]),
            of: "Pigeon",
            AuthenticatedUser(userID: "@a:t", passwordVersion: 3, authenticatedAt: 9),
            now: 1_000
        )
        let text = code.sealed(by: notes, nonce: nonce)
        let end = WallTime(milliseconds: 1_000 + AuthorizationCode.lifetime)
        #expect(AuthorizationCode.open(text, by: notes, now: end) == code)
        #expect(AuthorizationCode.open(text, by: notes, now: end.adding(milliseconds: 1)) == nil)
        let others = EncryptedTokenCodec(key: RotatingKey(fixed: key), for: .loginForm)
        #expect(AuthorizationCode.open(text, by: others, now: 0) == nil)
        #expect(AuthorizationCode.open(String(text.dropLast(3)), by: notes, now: 0) == nil)
        func isFor(_ client: String, _ redirect: String, _ verifier: String) -> Bool {
            code.isFor(client: client, redirect: redirect, verifier: verifier)
        }
        #expect(isFor("pigeon", "com.example:/", verifier))
        #expect(!isFor("hawk", "com.example:/", verifier))
        #expect(!isFor("pigeon", "com.example:/x", verifier))
        #expect(!isFor("pigeon", "com.example:/", verifier + "A"))
        #expect(!isFor("pigeon", "com.example:/", ""))
    }

    @Test("A partly completed login can continue only in the browser in which it started")
    func logins() throws {
        let notes = EncryptedTokenCodec(key: RotatingKey(fixed: key), for: .loginForm)
        let nonce = [UInt8](repeating: 1, count: Cipher.nonceCount)
        let mine = Digest(of: [1])
        let user = AuthenticatedUser(userID: "@a:t", passwordVersion: 3, authenticatedAt: 9)
        let purposes: [PageLogin.Purpose] = [
            .client(name: "Pigeon", try request()),
            .legacyClient(try #require(RedirectAddress("element://vector/"))),
            .account(.crossSigningReset), .account(.welcome),
            .account(.proposal(id: "0a")),
            .console,
            .confirmation(.init(userID: "@a:t", name: [1], action: "POST /a")),
        ]
        for (purpose, user) in zip(purposes, [nil, user, nil, user, user]) {
            var login = PageLogin(in: mine, language: "zh", for: purpose)
            login.user = user
            let text = login.sealed(by: notes, now: 0, nonce: nonce)
            let end = WallTime(milliseconds: PageLogin.lifetime)
            #expect(PageLogin.open(text, in: mine, by: notes, now: end) == login)
            #expect(
                PageLogin.open(text, in: mine, by: notes, now: end.adding(milliseconds: 1)) == nil
            )
            #expect(PageLogin.open(text, in: Digest(of: [2]), by: notes, now: 0) == nil)
        }
        let text = user.sealed(in: mine, until: 5, by: notes, nonce: nonce)
        #expect(AuthenticatedUser.open(text, in: mine, by: notes, now: 5) == user)
        #expect(AuthenticatedUser.open(text, in: mine, by: notes, now: 6) == nil)
        #expect(AuthenticatedUser.open(text, in: Digest(of: [2]), by: notes, now: 0) == nil)
    }

    @Test("An ID token names the user, issuer and client, and the published key set verifies it")
    func identity() throws {
        let tokens = IDTokenIssuer(key: RotatingKey(fixed: key))
        let text = try tokens.mint(
            from: "https://t/",
            of: "@a:t",
            for: "pigeon",
            nonce: "n",
            now: 5_000
        )
        let parts = text.split(separator: ".")
        let claims = try JSONValue(
            parsing: try #require(Base64.decode(parts[1].utf8, urlSafe: true))
        )
        #expect(
            claims == [
                "iss": "https://t/", "sub": "@a:t", "aud": "pigeon", "iat": 5, "exp": 3_605,
                "nonce": "n",
            ]
        )
        let published = tokens.keySet["keys"]?.elements?.first?["x"]?.string ?? ""
        let verifier = try #require(VerifyKey(Base64.decode(published, urlSafe: true) ?? []))
        let signature = try #require(Base64.decode(parts[2].utf8, urlSafe: true))
        #expect(verifier.isValid(signature, of: Array(parts[..<2].joined(separator: ".").utf8)))
    }
}
