/// An LDAP error with advice for the administrator. It never contains a user name or password.
package struct LDAPFailure: Error, Sendable, Equatable, CustomStringConvertible {
    /// The category of an LDAP failure.
    package enum Cause: Sendable, Equatable {
        /// The server is unreachable or timed out.
        case unreachable
        /// TLS could not be established, or the certificate is not trusted.
        case insecure
        /// The CA file cannot be read.
        case invalidCAFile
        /// The server rejected the service account.
        case serviceAccountRejected
        /// A search filter is invalid.
        case badFilter
        /// The search base does not exist, or the service account may not search it.
        case noBase
        /// No entry matches the filter.
        case noEntries
        /// No group with members is visible.
        case noGroups
        /// An entry lacks the identifier attribute.
        case noIdentifier
        /// Several entries match one user.
        case ambiguous
        /// The search exceeded the server's size limit.
        case sizeLimitExceeded
        /// Too many requests are queued.
        case busy
        case other
    }

    package let cause: Cause
    /// The message from the LDAP server or the operating system.
    package let detail: String

    init(_ cause: Cause, _ detail: String = "") {
        self.cause = cause
        self.detail = detail
    }

    /// Whether the failure may be temporary and all requests would fail until it ends.
    var isOutage: Bool {
        switch cause {
        case .unreachable, .insecure, .invalidCAFile, .serviceAccountRejected: true
        default: false
        }
    }

    package var description: String { detail.isEmpty ? advice : "\(advice) (\(detail))" }

    private var advice: String {
        switch cause {
        case .unreachable:
            "the LDAP server is unreachable; check that it is running and that `ldap.uris` is correct"
        case .insecure:
            "cannot establish TLS with the LDAP server; its certificate must match the host in "
                + "`ldap.uris` and be signed by a CA in `ldap.ca_file`"
        case .invalidCAFile: "`ldap.ca_file` cannot be read or contains no certificate"
        case .serviceAccountRejected:
            "the LDAP server rejected the service account; check `ldap.bind_dn` and its password"
        case .badFilter: "an LDAP search filter is invalid; check `ldap.filter` and `ldap.roles`"
        case .noBase:
            "`ldap.base` does not exist on the LDAP server, or `ldap.bind_dn` has no permission "
                + "to search it"
        case .noEntries:
            "no LDAP entry matches `ldap.filter`, or `ldap.bind_dn` has no permission to read "
                + "the matching entries"
        case .noGroups:
            "no LDAP group with members was found; check `ldap.group_base`, `ldap.group_filter` "
                + "and the permissions of `ldap.bind_dn`"
        case .noIdentifier:
            "an LDAP entry lacks the attribute in `ldap.id_attribute`, or `ldap.bind_dn` has no "
                + "permission to read that attribute"
        case .ambiguous:
            "several LDAP entries match the same user; make `ldap.filter` more restrictive"
        case .sizeLimitExceeded:
            "an LDAP search exceeded the server's size limit; raise the limit for `ldap.bind_dn`"
        case .busy: "too many LDAP requests are queued; try again later"
        case .other: "the LDAP server returned an error"
        }
    }
}
