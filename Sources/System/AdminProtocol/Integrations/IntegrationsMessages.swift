extension AppServiceRequest {
    package init(_ registration: String, previewedAs preview: AppServiceResponse) {
        self.registration = registration
        (name, broad, reach) = (preview.name, preview.broad, preview.reach)
    }
}

// swift-format-ignore-file

// The arguments and results of the commands that control integrations. Times are milliseconds since
// the Unix epoch.

/// Whether an integration runs.
package enum IntegrationState: String, AdminChoice {
    case active, paused, removed
    /// The integration is an agent, and all agents are stopped.
    case stopped
}

extension IntegrationResponse {
    /// The health is `unknown` if the node cannot read the delivery status.
    package enum Health: String, AdminChoice { case healthy, failing, unknown }
}
