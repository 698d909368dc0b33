import Primitives

/// The login policy and its validation.
extension Configuration {
    /// The accounts that may use app passwords.
    package enum AppPasswordUsers: String, Sendable, CaseIterable {
        case all, bots
        case noUsers = "none"
    }
}

extension ConfigurationLoader {
    mutating func checkLogin() {
        let login = configuration.login
        for (name, items) in [
            ("login.allowed_redirects", login.allowedRedirects),
            ("login.allowed_agent_redirects", login.allowedAgentRedirects),
        ] {
            for text in items where !Self.isRedirectOrigin(text) {
                addError(
                    whereSet(name),
                    "`\(name)` contains the invalid item \"\(text)\". Use "
                        + "https://HOST without a path, SCHEME: or http://localhost, in lower case."
                )
            }
        }
        // The origin of a redirect URI never contains a default port.
        for list in [\Configuration.Login.allowedRedirects, \.allowedAgentRedirects] {
            configuration.login[keyPath: list] = login[keyPath: list].map {
                NetworkURL($0)?.origin ?? $0
            }
        }
        if login.allowedRedirects.isEmpty, !login.allowedAgentRedirects.isEmpty {
            addError(
                whereSet("login.allowed_agent_redirects"),
                "`login.allowed_agent_redirects` restricts nothing while `login.allowed_redirects` "
                    + "is empty. List your chat clients in `login.allowed_redirects`."
            )
        }
    }

    private static func isRedirectOrigin(_ text: String) -> Bool {
        guard text == text.lowercased() else { return false }
        if let url = NetworkURL(text), url.isSecure {
            return url.path == "/" && !text.hasSuffix("/")
        }
        if text.hasPrefix("http:") || text == "https:" { return text == "http://localhost" }
        return text.hasSuffix(":") && text.first?.isLetter == true
            && text.dropLast().allSatisfy {
                $0.isASCII && ($0.isLetter || $0.isNumber) || ".-+".contains($0)
            }
    }
}
