/// Why a directory gave no answer, with what an operator can do about it. Never holds a name or a password.
package struct LDAPFailure: Error, Sendable, Equatable, CustomStringConvertible {
    package enum Cause: Sendable, Equatable {
        /// Nobody answers there, or not in time.
        case away
        /// No TLS, or no certificate that is believed.
        case insecure
        /// The file of CAs cannot be read.
        case noAuthorities
        /// Who searches is not let in.
        case searcherRefused
        /// The filter is none.
        case badFilter
        /// There is no such base, or it may not be searched.
        case noBase
        /// Nobody at all passes the filter.
        case nobody
        /// People lack what they are known by.
        case noIdentifier
        /// Several people answer to one name.
        case ambiguous
        /// The directory tells fewer people at once than were asked for.
        case tooMany
        /// Too many ask at once.
        case busy
        case other
    }

    package let cause: Cause
    /// The directory's own words, or the system's.
    package let detail: String

    init(_ cause: Cause, _ detail: String = "") {
        self.cause = cause
        self.detail = detail
    }

    /// It may be over in a moment, and there is no use in asking meanwhile.
    var isOutage: Bool {
        switch cause {
        case .away, .insecure, .noAuthorities, .searcherRefused: true
        default: false
        }
    }

    package var description: String { detail.isEmpty ? advice : "\(advice) (\(detail))" }

    private var advice: String {
        switch cause {
        case .away:
            "the LDAP server is unreachable; check that it is running and that `ldap.uris` is correct"
        case .insecure:
            "cannot establish TLS with the LDAP server; its certificate must match the host in "
                + "`ldap.uris` and be signed by a CA in `ldap.ca_file`"
        case .noAuthorities: "`ldap.ca_file` cannot be read or contains no certificate"
        case .searcherRefused:
            "the LDAP server rejected the service account; check `ldap.bind_dn` and its password"
        case .badFilter: "an LDAP search filter is invalid; check `ldap.filter` and `ldap.roles`"
        case .noBase:
            "`ldap.base` does not exist on the LDAP server, or `ldap.bind_dn` has no permission "
                + "to search it"
        case .nobody:
            "no LDAP entry matches `ldap.filter`, or `ldap.bind_dn` has no permission to read "
                + "the matching entries"
        case .noIdentifier:
            "an LDAP entry lacks the attribute in `ldap.id_attribute`, or `ldap.bind_dn` has no "
                + "permission to read that attribute"
        case .ambiguous:
            "several LDAP entries match the same user; make `ldap.filter` more restrictive"
        case .tooMany:
            "an LDAP search exceeded the server's size limit; raise the limit for `ldap.bind_dn`"
        case .busy: "too many LDAP requests are queued; try again later"
        case .other: "the LDAP server returned an error"
        }
    }
}
