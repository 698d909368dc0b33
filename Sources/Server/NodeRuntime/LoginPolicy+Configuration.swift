package import Configuration
package import GatewayCore

/// Converts the `login` section of the configuration to the gateway's policy.
extension LoginPolicy {
    package init(_ login: Configuration.Login) {
        self.init()
        enforcesSSO = login.enforcesSSO
        unconfirmedMillisecondsMax = UInt64(login.unconfirmedDaysMax) * 86_400_000
        allowedRedirects = login.allowedRedirects
        allowedAgentRedirects = login.allowedAgentRedirects
        appPasswordDaysMax = login.appPasswordDaysMax.map { UInt64($0) }
        appPasswordsFor =
            switch login.appPasswordsFor {
            case .all: .all
            case .bots: .bots
            case .noUsers: .noUsers
            }
    }
}
