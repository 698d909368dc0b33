import AdminProtocol
import Configuration

extension DoctorCheck {
    /// The least memory times passes of the Argon2id settings that OWASP recommends (7 MiB and 5).
    private static let hashCostBytesMin = 35 << 20
    /// The factor by which a limit on failed logins may exceed its default.
    private static let loginLimitFactorMax = 10

    /// The checks of the authentication policy and the administrators' accounts.
    static let authentication: [DoctorCheck] = [
        DoctorCheck(
            "auth-registration",
            .warning,
            "Registration is not open to everyone",
            fix: "Set `server.registration` to closed or token, and use `warbler user invite`."
        ) { snapshot in
            try snapshot.configuration.get().server.registration == .open
                ? "Anyone who can reach the server can create an account." : nil
        },
        DoctorCheck(
            "auth-external-accounts",
            .critical,
            "External accounts cannot bypass their restrictions",
            fix:
                "Turn these settings off, or deactivate the accounts in `warbler user list --kind external`."
        ) { snapshot in
            let server = try snapshot.configuration.get().server
            var open: [String] = []
            if server.registration == .open { open.append("server.registration") }
            if server.directoryWithoutLogin { open.append("server.public_room_directory") }
            if server.publicProfiles { open.append("server.public_profiles") }
            guard !open.isEmpty, try snapshot.accounts.get().external > 0 else { return nil }
            return open.listed(as: "These settings show users or rooms to external accounts")
        },
        DoctorCheck(
            "auth-mfa-policy",
            .warning,
            "Administrators must use two-factor authentication",
            fix: """
                Set `server.mfa_required_for` to administrators or all. This requires an https:// \
                URL in `server.public_base_url`.
                """
        ) { snapshot in
            try snapshot.configuration.get().effectiveSecondFactorPolicy == .noUsers
                ? "The server does not require a second factor from any user." : nil
        },
        DoctorCheck(
            "auth-mfa-enrolment",
            .warning,
            "Every administrator has a second factor",
            fix: """
                Compare `warbler role list` with `warbler user list --without-mfa`. Ask these \
                users to set up a second factor, or remove their roles with `warbler role assign`.
                """
        ) { snapshot in
            let accounts = try snapshot.accounts.get()
            guard accounts.privileged > 0 else {
                throw NotRun.notApplicable("No account has an administrative role.")
            }
            guard accounts.privilegedWithoutMFA > 0 else { return nil }
            return "Administrative accounts without a second factor: "
                + "\(accounts.privilegedWithoutMFA) of \(accounts.privileged)."
        },
        DoctorCheck(
            "auth-owners",
            .warning,
            "The server has at least two owners",
            fix: "Run `warbler user invite NAME --role owner` or `warbler role assign NAME owner`."
        ) { snapshot in
            let owners = try snapshot.accounts.get().activeOwners
            guard owners < 2 else { return nil }
            return "The server has \(owners == 0 ? "no" : "only one") active owner. With two, one "
                + "can approve the requests and recover the account of the other."
        },
        DoctorCheck(
            "auth-approvers",
            .warning,
            "Every administrator has an eligible approver",
            fix: """
                As root on a node, invite a second owner with `warbler user invite NAME --role owner`. \
                If an existing administrator is a different person and has sole control of the \
                account, confirm that there with `warbler role assign NAME ROLE`.
                """
        ) { snapshot in
            let accounts = try snapshot.accounts.get()
            guard accounts.withoutApprover > 0 else { return nil }
            let label = "Administrators whose requests no other user can approve"
            return accounts.namesWithoutApprover.listed(as: label)
                ?? "\(label): \(accounts.withoutApprover)."
        },
        DoctorCheck(
            "auth-password-hashing",
            .warning,
            "Password hashes are expensive to crack",
            fix: """
                Set `passwords.argon2_memory_bytes` to at least 19 MiB and \
                `passwords.argon2_passes` to at least 2.
                """
        ) { snapshot in
            let passwords = try snapshot.configuration.get().passwords
            guard passwords.memoryBytes * passwords.passes < hashCostBytesMin else { return nil }
            return "The Argon2 settings (memory \(passwords.memoryBytes >> 20) MiB, passes "
                + "\(passwords.passes)) are below the minimum that OWASP recommends."
        },
        DoctorCheck(
            "auth-login-limits",
            .warning,
            "Password guessing is rate limited",
            fix: """
                Remove these settings to restore their defaults. If many users share one address, \
                raise `rate_limits.login_per_address_burst` instead.
                """
        ) { snapshot in
            let (own, usual) = (try snapshot.configuration.get(), Configuration())
            var raised: [String] = []
            for name in ["failed_login", "unknown_network_login"] {
                let (rate, limit) = (own.rateLimits[name], usual.rateLimits[name])
                if rate.perSecond > limit.perSecond * Double(loginLimitFactorMax) {
                    raised.append("rate_limits.\(name)_per_second")
                }
                if rate.burst > limit.burst * loginLimitFactorMax {
                    raised.append("rate_limits.\(name)_burst")
                }
            }
            let daily = usual.limits.unknownNetworkLoginsPerUserPerDay * loginLimitFactorMax
            if own.limits.unknownNetworkLoginsPerUserPerDay > daily {
                raised.append("limits.unknown_network_logins_per_user_per_day")
            }
            return raised.listed(as: "These limits exceed \(loginLimitFactorMax) times the default")
        },
    ]
}
