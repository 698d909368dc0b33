extension Configuration {
    /// Where people have accounts that open theirs here, by OpenID Connect.
    package struct OpenIDProvider: Sendable, Equatable {
        /// Fixed once somebody has logged in by it.
        package var id = ""
        package var title: String?
        package var issuer = ""
        package var clientID = ""
        /// Present after `load`.
        package var clientSecret: Secret?
        package var clientSecretFile: String?
        package var secondFactors: [String] = []
        package var roles: [String] = []
        package var inside = false
        package var newAccounts = true
        package var logoutEndsChats = false

        package init() {}
    }
}

extension ConfigurationSchema {
    static let openIDProviders = ListSection(
        "open_id_providers",
        after: "passwords",
        \.openIDProviders,
        of: Configuration.OpenIDProvider(),
        """
        Accounts that people have elsewhere, by OpenID Connect: the login page shows a button for each
        entry. It needs `server.public_base_url`. Tell the provider that answers go to
        PUBLIC_BASE_URL/_matrix/client/unstable/warbler/callback/ID, and word of logouts to
        PUBLIC_BASE_URL/_matrix/client/unstable/warbler/logout/ID.
        """,
        [
            .text(
                "id",
                \.id,
                "Names the provider in addresses and in what is kept of accounts: it can NEVER change. Small\n"
                    + "letters, digits and `-`."
            ) { text throws(SettingProblem) in
                let isName = text.utf8.allSatisfy {
                    (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0)
                        || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
                        || $0 == UInt8(ascii: "-")
                }
                guard isName, text.utf8.count <= 32 else {
                    throw SettingProblem(
                        message: "must be up to 32 small letters, digits and `-`, not \"\(text)\""
                    )
                }
            },
            .optionalText("title", \.title, "On the login page's button; the `id` if left out."),
            .text(
                "issuer",
                \.issuer,
                "As the provider itself writes it in its `/.well-known/openid-configuration`.",
                check: checkIssuer
            ),
            .text("client_id", \.clientID, "What the provider calls this server."),
            .secret("client_secret", \.clientSecret, "Better kept in a file of its own:"),
            .optionalText(
                "client_secret_file",
                \.clientSecretFile,
                "A file whose first line is the secret, readable by its owner only."
            ),
            .texts(
                "second_factors",
                \.secondFactors,
                "What the provider says in `acr` or `amr` of who showed a second factor there, such as [mfa]: it\n"
                    + "counts here, too. [\"*\"] if it wants one of everybody. Else this server asks for its own."
            ),
            .texts(
                "roles",
                \.roles,
                "ROLE=GROUP, such as [support=helpdesk]. The first whose group the claim `groups` names gives the\n"
                    + "role, for a day from each login by this provider. Never owner."
            ),
            .flag(
                "inside",
                \.inside,
                "The issuer's host is in your own network, not on the Internet. Certificates must be known to\n"
                    + "this machine (/usr/local/share/ca-certificates)."
            ),
            .flag(
                "new_accounts",
                \.newAccounts,
                "Who has no account here gets one, if nobody has the name yet."
            ),
            .flag(
                "logout_ends_chats",
                \.logoutEndsChats,
                "Who logs out there is logged out of all apps here, and needs their recovery key again."
            ),
        ]
    )

    /// Whoever can answer for the issuer can be anybody.
    private static func checkIssuer(_ text: String) throws(SettingProblem) {
        let host = text.drop { $0 != ":" }.dropFirst(3).prefix { $0 != "/" }
        let isPlain =
            text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F } && !text.contains("?")
            && !text.contains("#") && !host.contains("@")
        guard isPlain, !host.isEmpty, text.hasPrefix("https://") || text.hasPrefix("http://") else {
            throw SettingProblem(message: "must be an address such as https://login.example.org")
        }
        let isOwn = ["localhost", "127.0.0.1", "[::1]"].contains { name in
            host == name || host.hasPrefix(name + ":")
        }
        guard text.hasPrefix("https://") || isOwn else {
            throw SettingProblem(
                message:
                    "must begin with https://: without TLS anybody on the way can log in as anybody"
            )
        }
    }
}

extension ConfigurationLoader {
    mutating func checkProviders() {
        let name = ConfigurationSchema.openIDProviders.name
        let providers = configuration.openIDProviders
        guard !providers.isEmpty else { return }
        if let obstacle = configuration.oauthObstacle {
            complain(whereSet("\(name).0"), "there is no login page for `\(name)`. \(obstacle)")
        }
        for (index, provider) in providers.enumerated() {
            let place = whereSet("\(name).\(index)")
            let needed = [
                ("id", provider.id), ("issuer", provider.issuer), ("client_id", provider.clientID),
            ]
            for (key, value) in needed where value.isEmpty {
                complain(place, "an entry of `\(name)` needs `\(key)`")
            }
            for text in provider.roles where Configuration.GroupRole(text) == nil {
                complain(place, Configuration.GroupRole.problem(text, form: "GROUP"))
            }
            if providers[..<index].contains(where: { $0.id == provider.id }), !provider.id.isEmpty {
                complain(place, "two entries of `\(name)` have the id `\(provider.id)`")
            }
            if let file = provider.clientSecretFile {
                guard provider.clientSecret == nil else {
                    complain(place, "give the client's secret itself or its file, not both")
                    continue
                }
                configuration.openIDProviders[index].clientSecret = firstLine(of: file, place)
            } else if provider.clientSecret == nil {
                complain(
                    place,
                    "an entry of `\(name)` needs `client_secret` or `client_secret_file`: the provider made "
                        + "one when this server was registered there"
                )
            }
        }
    }
}
