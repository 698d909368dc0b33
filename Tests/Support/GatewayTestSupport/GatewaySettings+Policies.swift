package import Configuration
package import GatewayCore

extension GatewaySettings {
    /// The configuration from which the server takes its policies.
    package var policies: Configuration {
        get { configuredPolicies.configuration }
        set { configuredPolicies = Policies(newValue) }
    }
}
