import Glibc
import MatrixModel
import Testing

/// A test OAuth client that logs users in as Element X does.
package struct OAuthApp: Sendable {
    package static let redirect = "com.example.pigeon:/"
    /// The PKCE code verifier from RFC 7636, appendix B.
    package static let verifier = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"

    package let server: TestServer
    package let id: String

    package init(at server: TestServer, named name: String = "Pigeon") async throws {
        let metadata: JSONValue = [
            "client_name": .string(name), "client_uri": "https://example.com",
            "application_type": "native", "redirect_uris": [.string(Self.redirect)],
        ]
        let answer = try await server.ask(
            "POST",
            "/_matrix/client/unstable/warbler/clients",
            String(decoding: metadata.serialized(), as: UTF8.self)
        ).expect(201)
        self.server = server
        id = try #require(answer["client_id"]?.string)
    }

    /// Returns the parameters of the authorisation request. An empty value in `changes` removes a
    /// parameter.
    package func request(_ changes: [String: String] = [:]) -> [String: String] {
        [
            "response_type": "code", "client_id": id, "redirect_uri": Self.redirect,
            "code_challenge": "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM",
            "code_challenge_method": "S256", "state": "s",
            "scope": "urn:matrix:client:api:* urn:matrix:client:device:NEST",
        ].merging(changes) { $1 }.filter { !$1.isEmpty }
    }

    /// Exchanges an authorisation code for tokens.
    package func tokens(
        for code: String,
        _ changes: [String: String] = [:],
        at other: TestServer? = nil
    ) async throws -> TestResponse {
        try await (other ?? server).ask(
            "POST",
            "/_matrix/client/unstable/warbler/token",
            form(exchange(of: code).merging(changes) { $1 })
        )
    }

    package func exchange(of code: String) -> [String: String] {
        [
            "grant_type": "authorization_code", "code": code, "client_id": id,
            "redirect_uri": Self.redirect, "code_verifier": Self.verifier,
        ]
    }

    package func refresh(_ token: String, at other: TestServer? = nil) async throws -> TestResponse
    {
        try await (other ?? server).ask(
            "POST",
            "/_matrix/client/unstable/warbler/token",
            form(["grant_type": "refresh_token", "refresh_token": token, "client_id": id])
        )
    }
}

/// A test browser for the web interface that stores cookies, loads pages and submits forms.
package struct Browser: Sendable {
    package var server: TestServer
    private var cookies: [String: String] = [:]
    /// The value of the `Cookie` header. Assigning an empty string clears the cookies.
    package var cookie: String {
        get { cookies.sorted { $0.key < $1.key }.map { "\($0)=\($1)" }.joined(separator: "; ") }
        set {
            precondition(newValue.isEmpty, "cookies come from the server, or are lost")
            cookies = [:]
        }
    }
    package var page = TestResponse(status: 0, head: "", body: [])
    package var fields: [String] = []

    package init(_ server: TestServer) { self.server = server }

    package var text: String { String(decoding: page.body, as: UTF8.self) }

    /// Returns the value of a header of the last response.
    package func header(_ name: String) -> String? {
        page.head.split(separator: "\r\n").first { $0.hasPrefix(name + ": ") }
            .map { String($0.dropFirst(name.count + 2)) }
    }

    /// The value of the form's hidden `login` field.
    package var hidden: String {
        let marker = #"name="login" value=""#
        guard let start = text.ranges(of: marker).first?.upperBound else { return "" }
        return String(text[start...].prefix { $0 != "\"" })
    }

    package mutating func open(_ request: [String: String], at page: String = "login") async throws
    {
        self.page = try await server.ask(
            "GET",
            "/_matrix/client/unstable/warbler/\(page)?" + form(request),
            fields: headers
        )
        keepCookies()
    }

    package mutating func send(_ values: [String: String], to page: String = "login") async throws {
        self.page = try await server.ask(
            "POST",
            "/_matrix/client/unstable/warbler/" + page,
            form(values.merging(["login": hidden]) { one, _ in one }),
            fields: headers
        )
        keepCookies()
    }

    private mutating func keepCookies() {
        for line in page.head.split(separator: "\r\n") where line.hasPrefix("Set-Cookie: ") {
            let attributes = line.dropFirst(12).split(separator: ";").map { $0.drop { $0 == " " } }
            let pair = attributes[0].split(
                separator: "=",
                maxSplits: 1,
                omittingEmptySubsequences: false
            )
            cookies[String(pair[0])] = attributes.contains("Max-Age=0") ? nil : String(pair[1])
        }
    }

    private var headers: [String] { (cookie.isEmpty ? [] : ["Cookie: a=b; \(cookie)"]) + fields }

    /// Returns a query or fragment parameter of the redirect URL in the last response.
    package func answer(_ name: String) -> String? {
        header("Location")?.split(whereSeparator: { "?#&".contains($0) })
            .first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
    }

    /// Logs in with the user's password and opens My account.
    package mutating func logIn(_ name: String) async throws {
        try await open([:], at: "account")
        try await send(["user": name, "password": "secret-\(name)"])
        try await open([:], at: "account")
    }

    /// Logs in with the user's password, grants consent to the app, and returns the authorisation
    /// code.
    package mutating func authorize(
        _ app: OAuthApp,
        _ name: String,
        _ changes: [String: String] = [:]
    ) async throws -> String {
        try await open(app.request(changes))
        try await send(["user": name, "password": "secret-\(name)"])
        try await send(["answer": "allow"])
        return try #require(answer("code"), "\(page.text)")
    }
}

/// Encodes fields as `application/x-www-form-urlencoded`.
package func form(_ fields: [String: String]) -> String {
    fields.sorted { $0.key < $1.key }.map { name, value in
        let escaped = value.utf8.map { byte in
            isalnum(Int32(byte)) != 0 || "-._~*".utf8.contains(byte)
                ? String(UnicodeScalar(byte))
                : byte == 0x20
                    ? "+" : "%" + String(byte >> 4, radix: 16) + String(byte & 15, radix: 16)
        }
        return name + "=" + escaped.joined()
    }.joined(separator: "&")
}
