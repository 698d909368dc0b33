import Accounts
import Encryption
import GatewayCore
import HTTPService
import Identity
import MatrixModel
import Primitives

/// What the pages leave in a browser: a secret, so that their forms come from there and nowhere else, and who has
/// logged in there.
struct BrowserSession: Sendable {
    static let secretCount = 32
    /// Of who has logged in. It ends with the browser, too, and whenever they log out everywhere.
    static let personLifetime: UInt64 = 12 * 3_600 * 1_000
    /// For so long they may do what is dangerous.
    static let freshness: UInt64 = 15 * 60 * 1_000

    /// Nil for one that has been here never before.
    let secret: String?
    let person: ProvenPerson?

    /// Of the secret.
    static func digest(_ secret: String) -> Digest { Digest(of: Array(secret.utf8)) }
}

extension AccountCall {
    /// Browsers take one with this prefix from the very host only, and over TLS.
    private func cookieName(_ name: String) -> String {
        (settings.oauth?.isSecure == true ? "__Host-warbler-" : "warbler-") + name
    }

    private func cookie(_ name: String) -> String? {
        let start = cookieName(name) + "="
        return request.headerValues("cookie").flatMap { $0.split(separator: ";") }
            .map { $0.drop { $0 == " " } }.first { $0.hasPrefix(start) }
            .map { String($0.dropFirst(start.count)) }
    }

    /// A link from elsewhere brings it along, a form from elsewhere does not.
    private func setCookie(_ name: String, _ value: String, isOver: Bool = false) -> HTTPHeader {
        let security = settings.oauth?.isSecure == true ? "; Secure" : ""
        let end = isOver ? "; Max-Age=0" : ""
        return HTTPHeader(
            "Set-Cookie",
            "\(cookieName(name))=\(value); Path=/; HttpOnly; SameSite=Lax\(security)\(end)"
        )
    }

    var browser: BrowserSession {
        let secret = cookie("login").flatMap {
            Base64.decode($0, urlSafe: true)?.count == BrowserSession.secretCount ? $0 : nil
        }
        guard let secret, let sealed = cookie("person") else {
            return BrowserSession(secret: secret, person: nil)
        }
        let person = ProvenPerson.open(
            sealed,
            in: BrowserSession.digest(secret),
            by: accounts.oauth.people,
            now: time
        )
        return BrowserSession(secret: secret, person: person)
    }

    /// The secret of this browser, and what tells it where it is a new one.
    func browserSecret() -> (digest: Digest, header: HTTPHeader) {
        let secret =
            browser.secret
            ?? Base64.encode(gateway.node.random(BrowserSession.secretCount), urlSafe: true)
        return (BrowserSession.digest(secret), setCookie("login", secret))
    }

    /// Keeps somebody logged in on these pages.
    func remember(_ person: ProvenPerson, in browser: Digest) -> HTTPHeader {
        // From when they proved it: pages that renew it do not make it longer.
        let start = min(person.provenAt, time)
        let sealed = person.sealed(
            in: browser,
            until: start.adding(milliseconds: BrowserSession.personLifetime),
            by: accounts.oauth.people,
            nonce: gateway.node.random(Cipher.nonceCount)
        )
        return setCookie("person", sealed)
    }

    /// Nothing that was open in this browser works any more.
    func forgetPerson() -> [HTTPHeader] {
        ["person", "login"].map { setCookie($0, "", isOver: true) }
    }

    /// Browsers say where a form was shown. Cookies alone do not tell apart what is on other ports of this host.
    var isFromOwnPage: Bool {
        guard let origin = request.header("origin") else { return true }
        let host = origin.drop { $0 != ":" }.dropFirst(3)
        return origin == settings.oauth?.origin
            || !host.isEmpty && String(host) == request.header("host")
    }
}
