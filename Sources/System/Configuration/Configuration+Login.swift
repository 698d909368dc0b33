import Primitives

/// The login policy, with its schema and validation.
extension Configuration {
    /// The settings that restrict how users and clients log in.
    package struct Login: Sendable, Equatable {
        package var enforcesSSO = true
        package var revalidationSeconds = 3_600
        package var unconfirmedDaysMax = 30
        package var allowedRedirects: [String] = []
        package var allowedAgentRedirects: [String] = []
        package var appPasswordsFor = AppPasswordUsers.all
        package var appPasswordDaysMax: Int?
    }

    /// The accounts that may use app passwords.
    package enum AppPasswordUsers: String, Sendable, CaseIterable {
        case all, bots
        case noUsers = "none"
    }
}

extension ConfigurationSchema {
    static let login = Section(
        name: "login",
        documentation: """
            The policies for single sign-on (SSO), login redirects and app passwords. For
            examples, see `warbler guide SignIn#restrict-logins`.
            """,
        settings: [
            .flag(
                "login.enforce_sso",
                \.login.enforcesSSO,
                """
                Prevents users whose account is linked to an OIDC provider or LDAP from using or
                setting a local password, and from removing the link. An owner who has a local
                password keeps it for provider outages.
                """
            ),
            .integer(
                "login.oidc_revalidation_seconds",
                \.login.revalidationSeconds,
                1...86_400,
                """
                The interval at which the server checks that OIDC providers still accept their
                users. A user who is disabled at the provider keeps access until the next check.
                Each check can add one log entry per user.
                """
            ),
            .integer(
                "login.oidc_max_unconfirmed_days",
                \.login.unconfirmedDaysMax,
                2...3_650,
                """
                The number of days after which an account is locked if its OIDC provider has not
                confirmed the user, either at a sign-in or in a periodic check. A new sign-in
                through the provider unlocks the account.
                """
            ),
            .texts(
                "login.allowed_redirects",
                \.login.allowedRedirects,
                """
                The only websites and apps to which the login page may return a login. Each item
                is a website (https://HOST or https://HOST:PORT), the URL scheme of an app
                (SCHEME:), or http://localhost for programs on the user's computer. An empty list
                allows all clients. The website of `web_client.url` is always allowed.
                Example: ["https://app.element.io", "io.element.android:"]
                """
            ),
            .texts(
                "login.allowed_agent_redirects",
                \.login.allowedAgentRedirects,
                """
                Further websites and apps that users may connect as AI agents, but that cannot
                receive a Matrix session. The items have the same form as those of
                `login.allowed_redirects`, which must not be empty if you use this setting.
                """
            ),
            .choice(
                "login.app_passwords_for",
                \.login.appPasswordsFor,
                """
                The accounts that may create app passwords and log in with them: all accounts,
                only accounts with the role bot, or none.
                """
            ),
            .optionalInteger(
                "login.app_password_max_days",
                \.login.appPasswordDaysMax,
                1...3_650,
                """
                The number of days after its creation for which an app password can log in. The
                limit also applies to existing app passwords. With null, there is no limit.
                """
            ),
        ]
    )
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
