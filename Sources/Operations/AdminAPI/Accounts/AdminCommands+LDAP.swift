import Accounts
import AdminProtocol
import IdentityProviders
import MatrixModel
import Primitives

/// The commands for LDAP sync.
extension AdminCommands {
    /// Looks up all LDAP-linked accounts on the LDAP server.
    ///
    /// - Parameter isConfirmed: Whether to lock all accounts that LDAP no longer admits, regardless
    ///   of their number.
    func syncLDAP(isConfirmed: Bool) throws -> LDAPResponse {
        guard let providerSync else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: "LDAP is not configured. Set `ldap.uris` in the configuration."
            )
        }
        do {
            let plan = try providerSync.makePlan()
            if isConfirmed { try providerSync.apply(on: plan, isConfirmed: true) }
            var response = LDAPResponse(
                users: Int64(plan.total),
                missing: plan.missing.map(\.raw),
                reappeared: plan.returned.map(\.raw),
                state: isConfirmed
                    ? "missing users were locked" : providerSync.problem?.text ?? "ok"
            )
            if let listing = plan.listing {
                response.notImported = try waiting {
                    try await LDAPImport(accountService).namesNotImported(from: listing)
                }
            }
            return response
        } catch let failure as LDAPFailure {
            throw AdminFailure(.ldapUnreachable, "\(failure)")
        }
    }
}

extension ProviderSync {
    /// The LDAP field in the results of `status` and `cluster status`.
    var statusText: String { problem?.text ?? "ok" }
}

extension ProviderSync.Problem {
    var text: String {
        switch self {
        case .failed(let reason): reason
        case .skipped(let users):
            "The sync skipped \(users.count) unreadable accounts (E-SSO-ACCOUNT-SKIPPED)."
        case .suspicious(let missing, let total):
            """
            \(missing) of \(total) users are missing from LDAP. These accounts will not be locked \
            until you run `warbler ldap confirm`.
            """
        }
    }
}
