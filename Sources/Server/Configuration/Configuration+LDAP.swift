extension Configuration {
    /// A directory whose people log in with the password they have there.
    package struct LDAP: Sendable, Equatable {
        /// None: there is no directory.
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
        package var idAttribute = "entryUUID"
        package var roles: [String] = []
        package var title = "LDAP"
        package var checkSeconds = 240
    }
}

extension ConfigurationSchema {
    static let ldap = Section(
        name: "ldap",
        documentation:
            "An LDAP directory, such as OpenLDAP or Active Directory: its people log in with the password that\n"
            + "they have there. Specs/Operations.md has an example for each.",
        settings: [
            .texts(
                "ldap.addresses",
                \.ldap.addresses,
                "ldaps://HOST, or ldap://HOST, where TLS begins by StartTLS. Of several, the next is asked where\n"
                    + "one does not answer. Without any there is no directory."
            ),
            .optionalText(
                "ldap.ca_file",
                \.ldap.authorityFile,
                "PEM: who signs the directory's certificate. null: whom the machine trusts."
            ),
            .flag(
                "ldap.without_tls",
                \.ldap.withoutTLS,
                "Send passwords in the clear: for tests, to ldap://127.0.0.1 only."
            ),
            .optionalText(
                "ldap.bind_dn",
                \.ldap.bindDN,
                "Who looks people up: an account of this server's own, which may read people and change\n"
                    + "nothing. null: nobody in particular, where the directory allows that."
            ),
            .secret(
                "ldap.bind_password",
                \.ldap.bindPassword,
                "Better kept in a file of its own:"
            ),
            .optionalText(
                "ldap.bind_password_file",
                \.ldap.bindPasswordFile,
                "A file whose first line is the password, readable by its owner only."
            ),
            .optionalText(
                "ldap.base",
                \.ldap.base,
                "Where people are, such as ou=people,dc=example,dc=org: there and below."
            ),
            .text(
                "ldap.filter",
                \.ldap.filter,
                "Who of them may log in. Whoever does not pass any more is locked within\n"
                    + "`check_seconds`, and unlocked when they pass again."
            ) { text throws(SettingProblem) in
                guard text.hasPrefix("("), text.hasSuffix(")") else {
                    throw SettingProblem(
                        message: "must stand in parentheses, as (objectClass=person)"
                    )
                }
            },
            .text(
                "ldap.name_attribute",
                \.ldap.nameAttribute,
                "What people type as their name. Active Directory: sAMAccountName.",
                check: checkAttribute
            ),
            .text(
                "ldap.display_name_attribute",
                \.ldap.displayNameAttribute,
                "What others see of them at first.",
                check: checkAttribute
            ),
            .text(
                "ldap.id_attribute",
                \.ldap.idAttribute,
                "What never changes and is never given to others: by this alone people are known. Active\n"
                    + "Directory: objectGUID.",
                check: checkAttribute
            ),
            .texts(
                "ldap.roles",
                \.ldap.roles,
                "ROLE=FILTER, such as \"support=(memberOf=cn=helpdesk,ou=groups,dc=example,dc=org)\". The first\n"
                    + "that somebody passes gives them the role at their login, until they pass no more. Never owner."
            ),
            .text(
                "ldap.title",
                \.ldap.title,
                "What people call it, such as the name of your company."
            ),
            .integer(
                "ldap.check_seconds",
                \.ldap.checkSeconds,
                1...86_400,
                "How often the directory is asked who still passes."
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
        throw SettingProblem(message: "must be the name of an attribute, not \"\(name)\"")
    }
}

extension ConfigurationLoader {
    mutating func checkLDAP() {
        let ldap = configuration.ldap
        for (index, provider) in configuration.openIDProviders.enumerated()
        where provider.id == "ldap" {
            complain(
                whereSet("\(ConfigurationSchema.openIDProviders.name).\(index)"),
                "no provider can have the id `ldap`: accounts of the directory are known by it"
            )
        }
        for problem in ldap.problems {
            complain(whereSet("ldap." + problem.key), problem.message)
        }
        guard let file = ldap.bindPasswordFile else { return }
        let place = whereSet("ldap.bind_password_file")
        guard ldap.bindPassword == nil else {
            return complain(place, "give the directory's password itself or its file, not both")
        }
        configuration.ldap.bindPassword = firstLine(of: file, place)
    }
}

extension Configuration.LDAP {
    /// What of it does not go together, each with the key that it is about.
    var problems: [(key: String, message: String)] {
        guard !addresses.isEmpty else { return [] }
        var problems: [(key: String, message: String)] = []
        for address in addresses where Address(address) == nil {
            problems.append(
                (
                    "addresses",
                    "`ldap.addresses` holds \"\(address)\", which is neither ldaps://HOST nor ldap://HOST"
                )
            )
        }
        if withoutTLS, !places.allSatisfy(\.isLoopback) {
            problems.append(
                ("without_tls", "`ldap.without_tls` is for ldap://127.0.0.1 and ldap://[::1] only")
            )
        }
        for text in roles {
            let filter = Configuration.GroupRole(text)?.group ?? ""
            if !filter.hasPrefix("(") || !filter.hasSuffix(")") {
                problems.append(("roles", Configuration.GroupRole.problem(text, form: "(FILTER)")))
            }
        }
        if base == nil {
            problems.append(("addresses", "`ldap.addresses` needs `base`: where people are"))
        }
        if bindDN != nil, bindPassword == nil, bindPasswordFile == nil {
            problems.append(
                ("bind_dn", "`ldap.bind_dn` needs `bind_password` or `bind_password_file`")
            )
        }
        return problems
    }

    /// Where the directory is asked.
    package var places: [Address] { addresses.compactMap { Address($0) } }

    /// `ldaps://HOST:PORT` or `ldap://HOST:PORT`; an IPv6 address stands in brackets.
    package struct Address: Sendable, Equatable {
        package let host: String
        package let port: UInt16
        /// TLS from the first byte on.
        package let isTLS: Bool

        package init?(_ text: String) {
            isTLS = text.hasPrefix("ldaps://")
            guard isTLS || text.hasPrefix("ldap://") else { return nil }
            var rest = text.dropFirst(isTLS ? 8 : 7)
            if rest.last == "/" { rest.removeLast() }
            if rest.first == "[", let end = rest.firstIndex(of: "]") {
                host = String(rest[..<end].dropFirst())
                rest = rest[end...].dropFirst()
            } else {
                host = String(rest.prefix { $0 != ":" })
                rest = rest.dropFirst(host.count)
            }
            let isName = host.utf8.allSatisfy {
                $0 > 0x20 && $0 < 0x7F && !"/?#@%,;[]\"\\".utf8.contains($0)
            }
            let port = rest.isEmpty ? (isTLS ? 636 : 389) : UInt16(rest.dropFirst())
            guard isName, !host.isEmpty, rest.isEmpty || rest.first == ":", let port, port > 0
            else { return nil }
            self.port = port
        }

        var isLoopback: Bool { !isTLS && ["127.0.0.1", "::1"].contains(host) }
    }
}
