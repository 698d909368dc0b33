package import Primitives

/// The LDAP settings, with their schema and validation.
extension Configuration {
    /// The settings for LDAP authentication.
    package struct LDAP: Sendable, Equatable {
        /// The server URIs. An empty list disables LDAP.
        package var addresses: [String] = []
        package var authorityFile: String?
        package var withoutTLS = false
        package var bindDN: String?
        package var bindPassword: Secret?
        package var bindPasswordFile: String?
        package var base: String?
        package var filter = "(objectClass=person)"
        package var nameAttribute = "uid"
        package var displayNameAttribute = "cn"
        package var regionAttribute: String?
        package var idAttribute = "entryUUID"
        package var roles: [String] = []
        /// The filter that selects groups. Nil disables the import of groups and accounts.
        package var groupFilter: String?
        package var groupBase: String?
        package var title = "LDAP"
        package var syncIntervalSeconds = 240
    }
}

extension ConfigurationSchema {
    static let ldap = Section(
        name: "ldap",
        documentation: """
            LDAP authentication, for example with OpenLDAP or Active Directory. Users log in
            with their LDAP username and password, and the server creates their account at the
            first login. For examples, see `warbler guide SignIn#configure-ldap`.
            """,
        settings: [
            .texts(
                "ldap.uris",
                \.ldap.addresses,
                """
                The LDAP servers, each as ldaps://HOST[:PORT] (TLS) or ldap://HOST[:PORT]
                (StartTLS). If a server is unreachable, the next server is tried. An empty list
                disables LDAP authentication.
                """
            ),
            .optionalText(
                "ldap.ca_file",
                \.ldap.authorityFile,
                """
                A PEM file with the certificate authorities (CAs) that verify the certificate of
                the LDAP server. With null, the CAs of the operating system are used.
                """
            ),
            .flag(
                "ldap.allow_plaintext",
                \.ldap.withoutTLS,
                """
                Connects without TLS, so passwords are sent unencrypted. This is intended for
                tests, and is allowed only with ldap://127.0.0.1 and ldap://[::1].
                """
            ),
            .optionalText(
                "ldap.bind_dn",
                \.ldap.bindDN,
                """
                The distinguished name (DN) of the service account that searches for users. The
                account needs only read access to user entries. With null, the server searches
                anonymously.
                """
            ),
            .secret(
                "ldap.bind_password",
                \.ldap.bindPassword,
                """
                The password of the service account. Prefer `bind_password_file`, which keeps the
                secret out of this file.
                """
            ),
            .optionalText(
                "ldap.bind_password_file",
                \.ldap.bindPasswordFile,
                """
                A file whose first line is the password of the service account. The file must have
                mode 0600, or mode 0640 with the owner root and a group of the server. Do not set
                both this setting and `bind_password`.
                """
            ),
            .optionalText(
                "ldap.base",
                \.ldap.base,
                """
                The base DN of the subtree that is searched for users, for example
                ou=people,dc=example,dc=org. Required if `uris` is set.
                """
            ),
            .text(
                "ldap.filter",
                \.ldap.filter,
                """
                The LDAP search filter that a user's entry must match for the user to log in. If
                the entry no longer matches, the next LDAP sync locks the account. The account is
                unlocked automatically when the entry matches again.
                """
            ) { text throws(SettingProblem) in
                guard text.hasPrefix("("), text.hasSuffix(")") else {
                    throw SettingProblem(
                        message: "must be enclosed in parentheses, for example (objectClass=person)"
                    )
                }
            },
            .text(
                "ldap.username_attribute",
                \.ldap.nameAttribute,
                """
                The attribute that contains the username that users enter at login. For Active
                Directory, use sAMAccountName.
                """,
                check: checkAttribute
            ),
            .text(
                "ldap.display_name_attribute",
                \.ldap.displayNameAttribute,
                """
                The attribute that provides the display name of an account. A changed value is
                copied at the user's next login.
                """,
                check: checkAttribute
            ),
            .optionalText(
                "ldap.region_attribute",
                \.ldap.regionAttribute,
                """
                The attribute that names the region of a new account. Without a value, the account
                belongs to the region of the node that creates it. See
                `warbler guide Regions#choose-the-region-of-an-account`.
                """,
                check: checkAttribute
            ),
            .text(
                "ldap.id_attribute",
                \.ldap.idAttribute,
                """
                The attribute that links an LDAP entry to its account. The value must never change
                and must never be reused, because an entry with the same value gains access to the
                account. For Active Directory, use objectGUID.
                """,
                check: checkAttribute
            ),
            .optionalText(
                "ldap.group_filter",
                \.ldap.groupFilter,
                """
                The LDAP search filter for groups, for example (objectClass=groupOfNames). If it
                is set, the LDAP sync copies these groups with their members, and creates an
                account for every user who matches `filter`. See
                `warbler guide Groups#sync-groups-from-ldap`.
                """
            ),
            .optionalText(
                "ldap.group_base",
                \.ldap.groupBase,
                "The base DN of the subtree that is searched for groups. With null, `base` is used."
            ),
            .texts(
                "ldap.roles",
                \.ldap.roles,
                """
                Assigns roles from LDAP. Each item has the form ROLE=(FILTER). At login, a user
                receives the role of the first filter that matches, and keeps the role until the
                filter no longer matches. LDAP cannot assign the owner role.
                Example: ["support=(memberOf=cn=helpdesk,ou=groups,dc=example,dc=org)"]
                """
            ),
            .text(
                "ldap.display_name",
                \.ldap.title,
                """
                The name of the LDAP service that users see on the login and account pages, for
                example the name of your organisation.
                """
            ),
            .integer(
                "ldap.sync_interval_seconds",
                \.ldap.syncIntervalSeconds,
                1...86_400,
                """
                The interval of the LDAP sync, which checks that linked users still match
                `filter`. A user who is removed from LDAP keeps access until the next sync. If
                unusually many users are missing, their locks wait for `warbler ldap confirm`.
                """
            ),
        ]
    )
}

private func checkAttribute(_ name: String) throws(SettingProblem) {
    let isName = name.utf8.allSatisfy {
        switch $0 {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."):
            true
        default: false
        }
    }
    guard isName else {
        throw SettingProblem(message: "must be an LDAP attribute name, not \"\(name)\"")
    }
}

extension ConfigurationLoader {
    mutating func checkLDAP() {
        let ldap = configuration.ldap
        for (index, provider) in configuration.openIDProviders.enumerated()
        where provider.id == "ldap" {
            addError(
                whereSet("\(ConfigurationSchema.openIDProviders.name).\(index)"),
                "the `idp_id` \"ldap\" is reserved for LDAP accounts. Choose another ID."
            )
        }
        for problem in ldap.problems {
            addError(whereSet("ldap." + problem.key), problem.message)
        }
        guard let file = ldap.bindPasswordFile else { return }
        let location = whereSet("ldap.bind_password_file")
        guard ldap.bindPassword == nil else {
            return addError(
                location,
                "set either `ldap.bind_password` or `ldap.bind_password_file`, not both"
            )
        }
        configuration.ldap.bindPassword = firstLine(of: file, location)
    }
}

extension Configuration.LDAP {
    /// The invalid or inconsistent settings, each with its key.
    var problems: [(key: String, message: String)] {
        guard !addresses.isEmpty else { return [] }
        var problems: [(key: String, message: String)] = []
        for address in addresses where NetworkURL(address, scheme: .ldap) == nil {
            problems.append(
                (
                    "uris",
                    "`ldap.uris` contains the invalid URI \"\(address)\". Use ldaps://HOST[:PORT] or ldap://HOST[:PORT]."
                )
            )
        }
        if withoutTLS,
            !servers.allSatisfy({ !$0.isSecure && ["127.0.0.1", "::1"].contains($0.host) })
        {
            problems.append(
                (
                    "allow_plaintext",
                    "`ldap.allow_plaintext` is allowed only with ldap://127.0.0.1 and ldap://[::1]"
                )
            )
        }
        for text in roles {
            let filter = Configuration.GroupRole(text)?.group ?? ""
            if !filter.hasPrefix("(") || !filter.hasSuffix(")") {
                problems.append(("roles", Configuration.GroupRole.problem(text, form: "(FILTER)")))
            }
        }
        if let groupFilter, !groupFilter.hasPrefix("(") || !groupFilter.hasSuffix(")") {
            problems.append(("group_filter", "`ldap.group_filter` must be enclosed in parentheses"))
        }
        if base == nil {
            problems.append(
                ("uris", "`ldap.uris` requires `ldap.base`, the base DN of the user entries")
            )
        }
        if bindDN != nil, bindPassword == nil, bindPasswordFile == nil {
            problems.append(
                (
                    "bind_dn",
                    "`ldap.bind_dn` requires `ldap.bind_password` or `ldap.bind_password_file`"
                )
            )
        }
        return problems
    }

    /// The parsed addresses of the LDAP servers.
    package var servers: [NetworkURL] { addresses.compactMap { NetworkURL($0, scheme: .ldap) } }
}
