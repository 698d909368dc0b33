package import MatrixModel
import Primitives
import Testing
import Platform

/// Helpers for test suites that send a browser to an `IdentityProvider` and back.
package protocol ProviderVisiting {}

extension ProviderVisiting {
    package var now: Int64 { Int64(WallTime.now.milliseconds / 1_000) }

    /// Follows the page's link to the provider, logs in there, and follows the redirects back.
    package func visit(
        _ provider: IdentityProvider,
        as subject: String,
        named name: String,
        _ browser: inout Browser,
        links: Bool = false,
        _ more: [(String, JSONValue)] = []
    ) async throws {
        let login = links ? linkInAccount(browser) : browser.hidden
        try await browser.open(
            ["login": login].merging(links ? ["link": "yes"] : [:]) { $1 },
            at: "provider/\(provider.id)"
        )
        browser.page.expect(303)
        let callback = try provider.logIn(subject, named: name, browser, now: now, more)
        try await browser.open(callback, at: "callback/\(provider.id)")
        browser.page.expect(303)
        try await follow(&browser)
    }

    package func follow(_ browser: inout Browser) async throws {
        guard browser.header("Location")?.contains("/continue?") == true else {
            return try await browser.open([:], at: "account")
        }
        let names = ["login", "error", "provider"]
        let fields = names.compactMap { name in browser.answer(name).map { (name, $0) } }
        try await browser.open(Dictionary(fields) { $1 }, at: "continue")
    }

    package func linkInAccount(_ browser: Browser) -> String {
        let marker = "link=yes&amp;login="
        guard let start = browser.text.ranges(of: marker).first?.upperBound else { return "" }
        return String(browser.text[start...].prefix { $0 != "\"" })
    }
}
