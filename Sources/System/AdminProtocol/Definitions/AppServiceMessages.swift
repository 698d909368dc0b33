// The arguments and results of the commands for application services.

/// The arguments of `appservice.preview`.
package struct AppServicePreviewRequest: Codable, Sendable {
    /// The text of the registration file, in YAML or JSON.
    package let registration: String
    /// The name of the integration. The default is derived from the `id` of the registration.
    package let name: String?
    /// Whether to preview `appservice.update` instead of `appservice.add`.
    package let update: Bool?
    package init(registration: String, name: String?, update: Bool? = nil) {
        (self.registration, self.name, self.update) = (registration, name, update)
    }
}

/// The arguments of `appservice.add` and `appservice.update`. Copy `name`, `broad` and `reach`
/// from the preview.
///
/// An approval request stores only the audited arguments. They must agree with the registration, so
/// that an approval cannot be used for a different one.
package struct AppServiceRequest: Codable, Sendable {
    package let name: String
    package let registration: String
    package let broad: Bool
    package let reach: String
    package init(_ registration: String, previewedAs preview: AppServiceResponse) {
        self.registration = registration
        (name, broad, reach) = (preview.name, preview.broad, preview.reach)
    }
}

/// The result of `appservice.preview`, `appservice.add` and `appservice.update`.
package struct AppServiceResponse: Codable, Sendable {
    package let name: String
    /// The user ID of the service's sender.
    package let account: String
    package let rights: [String]
    /// Whether the command needs two-person approval if the caller is remote.
    package let broad: Bool
    /// The receiver and the namespaces on one line, for approvers and for the audit log.
    package let reach: String
    /// What an update changes.
    package let changes: [String]?
    package init(
        name: String,
        account: String,
        rights: [String],
        broad: Bool,
        reach: String,
        changes: [String]?
    ) {
        (self.name, self.account, self.rights) = (name, account, rights)
        (self.broad, self.reach, self.changes) = (broad, reach, changes)
    }
}

/// The arguments of `appservice.rotate`.
package struct AppServiceRotateRequest: Codable, Sendable {
    package let name: String
    /// The text of the registration file with the new tokens, in YAML or JSON.
    package let registration: String
    package init(name: String, registration: String) {
        (self.name, self.registration) = (name, registration)
    }
}

/// The result of `appservice.ping`.
package struct AppServicePingResponse: Codable, Sendable {
    package let name: String
    package let durationMs: Int64
    package init(name: String, durationMs: Int64) {
        (self.name, self.durationMs) = (name, durationMs)
    }
}
