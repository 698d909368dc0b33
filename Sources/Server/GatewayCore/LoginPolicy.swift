/// The restrictions on how users and clients log in.
package struct LoginPolicy: Sendable {
    /// Whether an account with an external identity is denied a local password and unlinking.
    package var enforcesSSO = true
    /// The time without a confirmation by the OIDC provider after which an account is locked.
    package var unconfirmedMillisecondsMax: UInt64 = 30 * 86_400_000
    /// The values of `RedirectAddress.origin` that may receive a login. An empty list allows all.
    package var allowedRedirects: [String] = []
    /// The further origins that may receive only the grant of an AI agent.
    package var allowedAgentRedirects: [String] = []
    package var appPasswordsFor = AppPasswordUsers.all
    /// The maximum lifetime of an app password, or nil for no limit.
    package var appPasswordDaysMax: UInt64?

    /// The accounts that may use app passwords.
    package enum AppPasswordUsers: Sendable {
        case all, bots, noUsers
    }

    package init() {}
}
