import Glibc
import MatrixModel
import Testing

/// An app that logs people in by OAuth, as Element X does.
package struct OAuthApp: Sendable {
    package static let redirect = "com.example.pigeon:/"
    /// Of RFC 7636, appendix B.
    package static let verifier = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"

    package let server: TestServer
    package let id: String

    package init(at server: TestServer, named name: String = "Pigeon") async throws {
        let wish: JSONValue = [
            "client_name": .string(name), "client_uri": "https://example.com",
            "application_type": "native", "redirect_uris": [.string(Self.redirect)],
        ]
        let answer = try await server.ask(
            "POST",
            "/_matrix/client/unstable/warbler/clients",
            String(decoding: wish.serialized(), as: UTF8.self)
        ).expect(201)
        self.server = server
        id = try #require(answer["client_id"]?.string)
    }

    /// What it sends a browser to the login page with.
    package func request(_ changes: [String: String] = [:]) -> [String: String] {
        [
            "response_type": "code", "client_id": id, "redirect_uri": Self.redirect,
            "code_challenge": "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM",
            "code_challenge_method": "S256", "state": "s",
            "scope": "urn:matrix:client:api:* urn:matrix:client:device:NEST",
        ].merging(changes) { $1 }.filter { !$1.isEmpty }
    }

    /// Asks for tokens with the code that the browser came back with.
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

    package func renew(_ token: String, at other: TestServer? = nil) async throws -> TestResponse {
        try await (other ?? server).ask(
            "POST",
            "/_matrix/client/unstable/warbler/token",
            form(["grant_type": "refresh_token", "refresh_token": token, "client_id": id])
        )
    }
}

/// A browser in front of our pages: has their cookies, reads a page, and fills in its forms.
package struct Browser: Sendable {
    package var server: TestServer
    private var cookies: [String: String] = [:]
    /// As it is sent.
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

    /// What a header says.
    package func header(_ name: String) -> String? {
        page.head.split(separator: "\r\n").first { $0.hasPrefix(name + ": ") }
            .map { String($0.dropFirst(name.count + 2)) }
    }

    /// The field that the page hides in its form.
    package var hidden: String {
        let mark = #"name="login" value=""#
        guard let start = text.ranges(of: mark).first?.upperBound else { return "" }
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

    package mutating func send(_ answers: [String: String], to page: String = "login") async throws
    {
        self.page = try await server.ask(
            "POST",
            "/_matrix/client/unstable/warbler/" + page,
            form(answers.merging(["login": hidden]) { one, _ in one }),
            fields: headers
        )
        keepCookies()
    }

    private mutating func keepCookies() {
        for line in page.head.split(separator: "\r\n") where line.hasPrefix("Set-Cookie: ") {
            let words = line.dropFirst(12).split(separator: ";").map { $0.drop { $0 == " " } }
            let pair = words[0].split(
                separator: "=",
                maxSplits: 1,
                omittingEmptySubsequences: false
            )
            cookies[String(pair[0])] = words.contains("Max-Age=0") ? nil : String(pair[1])
        }
    }

    private var headers: [String] { (cookie.isEmpty ? [] : ["Cookie: a=b; \(cookie)"]) + fields }

    /// What the address holds that the browser is sent to.
    package func answer(_ name: String) -> String? {
        header("Location")?.split(whereSeparator: { "?#&".contains($0) })
            .first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
    }

    /// Comes to somebody's account by their password.
    package mutating func logIn(_ name: String) async throws {
        try await open([:], at: "account")
        try await send(["user": name, "password": "secret-\(name)"])
        try await open([:], at: "account")
    }

    /// Logs in by password, lets the app in, and returns the code that it gets.
    package mutating func letIn(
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

/// As browsers write a form.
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
