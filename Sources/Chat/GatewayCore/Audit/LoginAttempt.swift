package import MatrixModel
package import Primitives
import Synchronization

/// A completed or failed login, as the observers of `Gateway.onLogin` receive it.
package struct LoginAttempt: Sendable {
    /// The result of a login. The raw values of failures appear in the log and must not change.
    package enum Outcome: String, Sendable {
        /// The user presented all required factors.
        case succeeded
        /// A local password, an LDAP password or an app password was rejected, or the account does
        /// not exist.
        case wrongPassword = "wrong_password"
        /// An authenticator code, a passkey or a recovery code was rejected.
        case wrongSecondFactor = "wrong_second_factor"
        /// A login token or the confirmation code of a CLI login was rejected.
        case wrongToken = "wrong_token"
        /// A rate limit rejected the attempt before the credentials were checked.
        case rateLimited = "rate_limited"
        /// The login failed for another reason, such as a locked account.
        case denied
    }

    package let outcome: Outcome
    /// The account, or nil if it is unknown or does not exist.
    package let user: UserID?
    /// The user ID that the client named, even if no such account exists. It may be a mistyped
    /// password, so it must never be logged or stored.
    package let claimedUser: UserID?
    /// The client's address, after trusted proxies have been removed.
    package let address: IPAddress
    /// The template of the request's route.
    package let route: String

    package init(
        _ outcome: Outcome,
        user: UserID?,
        claimedUser: UserID?,
        address: IPAddress,
        route: String
    ) {
        (self.outcome, self.user, self.claimedUser) = (outcome, user, claimedUser)
        (self.address, self.route) = (address, route)
    }
}

extension Gateway {
    /// Adds an observer of all logins. It runs on the request's thread and must not block.
    package func onLogin(_ observer: @escaping @Sendable (LoginAttempt) -> Void) {
        loginObservers.withLock { $0.append(observer) }
    }

    /// Passes a login to all observers. Every login route and page calls this function.
    package func reportLogin(_ attempt: LoginAttempt) {
        for observer in loginObservers.withLock({ $0 }) { observer(attempt) }
    }
}
