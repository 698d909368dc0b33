import Primitives

/// The settings of OpenID Connect identity providers, with their schema and validation.
extension Configuration {
    /// The settings of one OpenID Connect identity provider.
    package struct OpenIDProvider: Sendable, Equatable {
        /// The provider's ID, which must not change after a user has logged in through it.
        package var id = ""
        package var title: String?
        package var issuer = ""
        package var clientID = ""
        /// Present after `load`.
        package var clientSecret: Secret?
        package var clientSecretFile: String?
        package var subjectClaim = "sub"
        package var usernameClaim = "preferred_username"
        package var displayNameClaim = "name"
        package var regionClaim: String?
        package var groupsClaim = "groups"
        package var syncsGroups = false
        /// The items of the form CLAIM=VALUE.
        package var requiredClaims: [String] = []
        package var mfaClaimValues: [String] = []
        package var roles: [String] = []
        package var allowsPrivateAddress = false
        package var autoCreatesUsers = true
        package var linksSCIMUsers = false
        package var logoutRevokesDevices = false
        package var revalidates = true

        package init() {}
    }
}

extension ConfigurationSchema {
    static let openIDProviders = ListSection(
        "oidc_providers",
        after: "passwords",
        \.openIDProviders,
        of: Configuration.OpenIDProvider(),
        """
        Single sign-on (SSO) with OpenID Connect (OIDC). The login page shows a button for
        each identity provider in this list. OIDC requires `server.public_base_url`.
        Register Warbler at the provider as a confidential client with these URLs:
          Redirect URI:
            PUBLIC_BASE_URL/_matrix/client/unstable/warbler/callback/IDP_ID
          Back-channel logout URI:
            PUBLIC_BASE_URL/_matrix/client/unstable/warbler/logout/IDP_ID
        For examples, see `warbler guide SignIn#configure-oidc`.
        """,
        [
            .text(
                "idp_id",
                \.id,
                """
                Required. A unique ID for the provider, of up to 32 lower-case letters, digits and
                hyphens. The ID "ldap" is reserved. Do NOT change the ID after users have logged
                in, because the links to their accounts depend on it.
                """
            ) { text throws(SettingProblem) in
                let isName = text.utf8.allSatisfy {
                    (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0)
                        || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
                        || $0 == UInt8(ascii: "-")
                }
                guard isName, text.utf8.count <= 32 else {
                    throw SettingProblem(
                        message:
                            "must consist of at most 32 lower-case letters, digits and hyphens, not \"\(text)\""
                    )
                }
            },
            .optionalText(
                "idp_name",
                \.title,
                "The provider name that the login button shows. With null, `idp_id` is shown."
            ),
            .text(
                "issuer",
                \.issuer,
                """
                Required. The issuer URL, exactly as it appears in the provider's discovery
                document (/.well-known/openid-configuration). The URL must use HTTPS unless the
                host is localhost.
                """,
                check: checkIssuer
            ),
            .text(
                "client_id",
                \.clientID,
                "Required. The client ID under which Warbler is registered at the provider."
            ),
            .secret(
                "client_secret",
                \.clientSecret,
                """
                The client secret that the provider issued. Either the secret or its file is
                required. Prefer `client_secret_file`, which keeps the secret out of this file.
                """
            ),
            .optionalText(
                "client_secret_file",
                \.clientSecretFile,
                """
                A file whose first line is the client secret. The file must have mode 0600, or
                mode 0640 with the owner root and a group of the server. Do not set both this
                setting and `client_secret`.
                """
            ),
            .text(
                "subject_claim",
                \.subjectClaim,
                """
                The claim of the ID token that identifies a user, such as "oid" for Entra ID. Its
                value must be unique and permanent, and users must be unable to edit it. Do NOT
                change this setting after users have logged in.
                """,
                check: checkSubjectClaim
            ),
            .text(
                "username_claim",
                \.usernameClaim,
                """
                The claim after which a new account is named, such as "email" for Google. It never
                selects an existing account.
                """
            ),
            .text(
                "display_name_claim",
                \.displayNameClaim,
                "The claim that contains the user's display name."
            ),
            .optionalText(
                "region_claim",
                \.regionClaim,
                """
                The claim that names the region of a new account. Without a value, the account
                belongs to the region of the node that creates it. See
                `warbler guide Regions#choose-the-region-of-an-account`.
                """
            ),
            .text("groups_claim", \.groupsClaim, "The claim that lists the user's groups."),
            .flag(
                "sync_groups",
                \.syncsGroups,
                """
                Creates a group for each value of `groups_claim`, and updates a user's groups at
                each login. See `warbler guide Groups#sync-groups-from-oidc`.
                """
            ),
            .texts(
                "required_claims",
                \.requiredClaims,
                """
                The claims that the ID token must contain at every login. Each item has the form
                CLAIM=VALUE, for example ["hd=example.org"]. If several items name the same claim,
                one of their values suffices. With an empty list, every user whom the provider
                authenticates can log in.
                """
            ),
            .texts(
                "mfa_claim_values",
                \.mfaClaimValues,
                """
                The values of the `acr` or `amr` claim which prove that the user completed MFA at
                the provider, for example ["mfa"]. For such a login, Warbler does not ask for its
                own second factor. ["*"] treats every login as MFA, which is safe only if the
                provider enforces MFA for all users. With an empty list, MFA at the provider is
                ignored.
                """
            ),
            .texts(
                "roles",
                \.roles,
                """
                Assigns roles from `groups_claim`. Each item has the form ROLE=GROUP, for
                example ["support=helpdesk"]. A user receives the role of the first matching item
                for 24 hours after each login through this provider. The role then lapses until
                the next login. A provider cannot assign the owner role.
                """
            ),
            .flag(
                "allow_private_address",
                \.allowsPrivateAddress,
                """
                Allows the issuer's host to have a private or loopback IP address. The exception
                applies only to the host and port of the issuer. If a private certificate
                authority signed the provider's certificate, add that authority to the trust store
                of the operating system on every node.
                """
            ),
            .flag(
                "auto_create_users",
                \.autoCreatesUsers,
                """
                Creates an account at a user's first login, named after `username_claim`.
                If a local account has that name, the login is rejected; use `warbler user
                link` to link that account. With false, only users whose existing account is
                linked to the provider can log in through it.
                """
            ),
            .flag(
                "link_scim_users",
                \.linksSCIMUsers,
                """
                Links each user that SCIM provisions to this provider. The SCIM attribute
                `externalId` must have the same value as `subject_claim`. Only one provider can
                have this setting. See `warbler guide Groups#provision-with-scim`.
                """
            ),
            .flag(
                "revalidate",
                \.revalidates,
                """
                Requests a refresh token at each login, and uses it to check periodically that the
                provider still accepts the user. Disable this only if the provider's refresh tokens
                expire too early. Users must then sign in again within
                `login.oidc_max_unconfirmed_days`, and a disabled user keeps access for that long.
                """
            ),
            .flag(
                "logout_revokes_devices",
                \.logoutRevokesDevices,
                """
                Logs out all Matrix devices of a user when the provider reports a logout. The user
                then needs the end-to-end encryption recovery key from their Matrix client to read
                encrypted messages again. With false, the logout ends only the user's browser
                sessions on the login and account pages.
                """
            ),
        ]
    )

    /// Rejects the well-known claims that a user can choose or that can pass to another user.
    private static func checkSubjectClaim(_ text: String) throws(SettingProblem) {
        let changeable = ["email", "mail", "upn", "phone_number"]
        guard changeable.contains(text) || text.lowercased().hasSuffix("name") else { return }
        throw SettingProblem(
            message:
                "must be a permanent identifier such as \"sub\" or \"oid\", because \"\(text)\" can pass to another user"
        )
    }

    /// Validates the issuer URL. An attacker who can impersonate the issuer can log in as any user.
    private static func checkIssuer(_ text: String) throws(SettingProblem) {
        guard let url = NetworkURL(base: text) else {
            throw SettingProblem(message: "must be a URL such as https://login.example.org")
        }
        guard url.isSecureOrLoopback else {
            throw SettingProblem(
                message:
                    "must begin with https://, because without TLS a network attacker could log in as any user"
            )
        }
    }
}

extension ConfigurationLoader {
    mutating func checkProviders() {
        let name = ConfigurationSchema.openIDProviders.name
        let providers = configuration.openIDProviders
        guard !providers.isEmpty else { return }
        if let reason = configuration.oauthDisabledReason {
            addError(whereSet("\(name).0"), "`\(name)` requires the login page. \(reason)")
        }
        for (index, provider) in providers.enumerated() {
            let location = whereSet("\(name).\(index)")
            let needed = [
                ("idp_id", provider.id), ("issuer", provider.issuer),
                ("client_id", provider.clientID),
            ]
            for (key, value) in needed where value.isEmpty {
                addError(location, "each entry of `\(name)` requires `\(key)`")
            }
            for text in provider.roles where Configuration.GroupRole(text) == nil {
                addError(location, Configuration.GroupRole.problem(text, form: "GROUP"))
            }
            for text in provider.requiredClaims
            where text.hasPrefix("=") || text.split(separator: "=", maxSplits: 1).count != 2 {
                addError(
                    location,
                    "each item of `required_claims` must have the form CLAIM=VALUE, not \"\(text)\""
                )
            }
            if provider.issuer == "https://accounts.google.com", provider.autoCreatesUsers,
                provider.usernameClaim != "preferred_username", provider.requiredClaims.isEmpty
            {
                addError(
                    location,
                    "every Google user could create an account. Add `required_claims: [hd=YOUR-DOMAIN]`."
                )
            }
            if providers[..<index].contains(where: { $0.id == provider.id }), !provider.id.isEmpty {
                addError(
                    location,
                    "two entries of `\(name)` have the `idp_id` \"\(provider.id)\". Give each provider a unique ID."
                )
            }
            if provider.linksSCIMUsers, providers[..<index].contains(where: \.linksSCIMUsers) {
                addError(location, "only one entry of `\(name)` can have `link_scim_users`")
            }
            if let file = provider.clientSecretFile {
                guard provider.clientSecret == nil else {
                    addError(
                        location,
                        "set either `client_secret` or `client_secret_file`, not both"
                    )
                    continue
                }
                configuration.openIDProviders[index].clientSecret = firstLine(of: file, location)
            } else if provider.clientSecret == nil {
                addError(
                    location,
                    "each entry of `\(name)` requires `client_secret` or `client_secret_file`. Use the "
                        + "secret that the provider issued when you registered Warbler as a client."
                )
            }
        }
    }
}
