package import Primitives

func checkAttribute(_ name: String) throws(SettingProblem) {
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

extension ConfigurationSchema {
    static func checkLdapFilter(_ text: String) throws(SettingProblem) {
        guard text.hasPrefix("("), text.hasSuffix(")") else {
            throw SettingProblem(
                message: "must be enclosed in parentheses, for example (objectClass=person)"
            )
        }
    }
}
