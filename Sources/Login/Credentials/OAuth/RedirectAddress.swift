import Primitives

/// A validated redirect URI, which leads to a website, an app on the user's device or a program
/// that listens on the loopback interface.
///
/// The recipient of the authorisation response gains access to the account, so this URI is the only
/// proof of a client's identity.
///
/// - SeeAlso: RFC 8252 §7 and
///   <https://spec.matrix.org/v1.19/client-server-api/#redirect-uri-validation>
package struct RedirectAddress: Sendable, Hashable {
    package static let bytesMax = 1_024

    /// The kind of recipient to which the URI leads.
    package enum Target: Sendable, Hashable {
        /// A website, identified by its host and optional port.
        case site(String)
        /// A program that listens on the loopback interface.
        case loopback
        /// An app with a private-use URI scheme.
        case app(String)
    }

    package let text: String
    package let target: Target
    /// The host without the port, or an empty string for an app.
    let host: String
    private let textWithoutPort: String

    /// Schemes that browsers handle specially, or that open a website instead of an app.
    private static let browserSchemes: Set = [
        "about", "blob", "chrome", "data", "file", "filesystem", "ftp", "http", "javascript",
        "mailto", "resource", "vbscript", "view-source", "ws", "wss", "https", "intent",
        "android-app", "firefox", "googlechrome", "googlechromes", "microsoft-edge",
    ]

    /// Returns nil if `text` is not an allowed redirect URI.
    package init?(_ text: String) {
        guard text.utf8.count <= Self.bytesMax, text.utf8.allSatisfy(Self.isPlain),
            let colon = text.firstIndex(of: ":")
        else { return nil }
        let scheme = text[..<colon].lowercased()
        guard scheme.first?.isLetter == true,
            scheme.allSatisfy({ $0.isLetter || $0.isNumber || "+-.".contains($0) })
        else { return nil }
        let rest = text[text.index(after: colon)...]
        self.text = text
        // Mobile browsers open websites for schemes such as `x-safari-https` and `opera-http`.
        let opensWebsite =
            scheme.hasPrefix("web+") || ["-http", "-https"].contains(where: scheme.hasSuffix)
        guard opensWebsite || Self.browserSchemes.contains(scheme) else {
            target = .app(scheme)
            host = ""
            textWithoutPort = text
            return
        }
        guard rest.hasPrefix("//") else { return nil }
        // A program that will listen on any free port may register port 0.
        let authority = rest.dropFirst(2).prefix { $0 != "/" && $0 != "?" }
        let server = authority.dropLast(scheme == "http" && authority.hasSuffix(":0") ? 2 : 0)
        guard let url = NetworkURL("\(scheme)://\(server)\(text[authority.endIndex...])"),
            url.isSecure || ["localhost", "app.localhost", "127.0.0.1", "::1"].contains(url.host)
        else { return nil }
        target = url.isSecure ? .site(url.authority) : .loopback
        host = url.host
        textWithoutPort = url.host + url.path
    }

    /// Returns whether a redirect URI may contain `byte`. `#` is excluded because the response may
    /// be sent in the fragment, and a backslash because browsers treat it as a slash.
    private static func isPlain(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            true
        default: "-._~:/?[]@!$&'()*+,;=%".utf8.contains(byte)
        }
    }

    /// Returns whether a Matrix client whose `client_uri` has the host `website` may register
    /// this URI.
    package func belongs(to website: String, isNative: Bool) -> Bool {
        switch target {
        case .site: return host == website || host.hasSuffix("." + website)
        case .loopback: return isNative
        case .app(let scheme):
            let name = website.split(separator: ".").reversed().joined(separator: ".")
            return isNative && name.contains(".") && !text.lowercased().hasPrefix(scheme + "://")
                && (scheme == name || scheme.hasPrefix(name + "."))
        }
    }

    /// The recipient, in the form that the setting `login.allowed_redirects` uses.
    package var origin: String {
        switch target {
        case .site(let authority): "https://" + authority
        case .loopback: "http://localhost"
        case .app(let scheme): scheme + ":"
        }
    }

    /// Returns whether this URI matches a registered URI. Loopback ports are ignored, because a
    /// program listens on whichever port is free.
    package func isSame(as registered: RedirectAddress) -> Bool {
        text == registered.text
            || target == .loopback && registered.target == .loopback
                && textWithoutPort == registered.textWithoutPort
    }

    /// The Content Security Policy `form-action` source that allows a form to redirect to this URI.
    /// It is empty for websites, because no form redirects to one.
    package var formActionSource: String {
        switch target {
        case .site: ""
        // Content Security Policy has no syntax for IPv6 addresses.
        case .loopback where host.contains(":"): "http:"
        case .loopback: NetworkURL(text.lowercased())?.origin ?? ""
        case .app(let scheme): scheme + ":"
        }
    }
}
