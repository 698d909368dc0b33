/// Where people are looked up, and how they are told apart.
package struct LDAPSettings: Sendable, Equatable {
    /// What people call it.
    package var title = "LDAP"
    /// Asked in turn until one answers.
    package var addresses: [LDAPAddress]
    /// PEM: who signs the directory's certificates.
    package var authorityFile = "/etc/ssl/certs/ca-certificates.crt"
    /// Passwords travel in the clear: tests do so on one machine.
    package var isPlain = false
    /// Who searches; nil for anonymous.
    package var searcher: Searcher?
    /// People are looked for here and below.
    package var base: String
    /// Who may log in, whatever they are called.
    package var filter = "(objectClass=person)"
    /// What people type to log in.
    package var nameAttribute = "uid"
    package var displayNameAttribute = "cn"
    /// What never changes and is never given to others.
    package var idAttribute = "entryUUID"
    package var roles: [RoleOfGroup] = []

    /// For the answer to one question, and to connect.
    package var answerMilliseconds: UInt64 = 4_000
    /// Of a connection that nobody used for so long: there may be somebody in between who has forgotten it.
    package var idleMilliseconds: UInt64 = 30_000
    /// After a failure nobody tries for so long, and all are told at once.
    package var outageMilliseconds: UInt64 = 2_000

    package struct Searcher: Sendable, Equatable {
        package var name: String
        package var password: String
        package init(name: String, password: String) {
            self.name = name
            self.password = password
        }
    }

    package init(addresses: [LDAPAddress], base: String) {
        self.addresses = addresses
        self.base = base
    }

    var attributes: [String] { [idAttribute, nameAttribute, displayNameAttribute] }
}

/// One machine that has the directory.
package struct LDAPAddress: Sendable, Equatable, CustomStringConvertible {
    package let host: String
    package let port: UInt16
    /// From the first byte on; else by StartTLS.
    package let isTLS: Bool

    package init(host: String, port: UInt16, isTLS: Bool) {
        self.host = host
        self.port = port
        self.isTLS = isTLS
    }

    package var description: String {
        "\(isTLS ? "ldaps" : "ldap")://\(host.contains(":") ? "[\(host)]" : host):\(port)"
    }
}
