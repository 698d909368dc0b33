package import Homeserver

// The arguments and results of the service token commands. Times are milliseconds since the Unix
// epoch.

/// The arguments of `token.create`.
package struct ServiceTokenRequest: Codable, Sendable {
    /// A label that identifies the token in lists and audit entries.
    package let name: String
    package let role: String
    /// The lifetime, such as `12h` or `90d`. The default is 30 days, and the maximum is one year.
    package let lifetime: String?
    /// The user as whom the token acts. Only the local admin socket can and must specify it.
    package let user: String?
    package init(name: String, role: String, lifetime: String? = nil, user: String? = nil) {
        (self.name, self.role, self.lifetime, self.user) = (name, role, lifetime, user)
    }
}

/// A service token without its secret.
package struct ServiceTokenSummary: Codable, Sendable {
    package let id: String
    package let name: String
    package let role: String
    package let createdBy: String
    package let createdAt: Int64
    package let expiresAt: Int64
    package let state: ServiceTokenState
    package init(
        id: String,
        name: String,
        role: String,
        createdBy: String,
        createdAt: Int64,
        expiresAt: Int64,
        state: ServiceTokenState
    ) {
        (self.id, self.name, self.role, self.createdBy) = (id, name, role, createdBy)
        (self.createdAt, self.expiresAt, self.state) = (createdAt, expiresAt, state)
    }
}

extension ServiceTokenState: AdminChoice {}

/// The result of `token.create`, which is the only result that contains the secret.
package struct ServiceTokenResponse: Codable, Sendable {
    package let id: String
    package let expiresAt: Int64
    package let token: String
    package init(id: String, expiresAt: Int64, token: String) {
        (self.id, self.expiresAt, self.token) = (id, expiresAt, token)
    }
}

/// The result of `token.list`.
package struct ServiceTokenListResponse: Codable, Sendable {
    package let tokens: [ServiceTokenSummary]
    package init(tokens: [ServiceTokenSummary]) { self.tokens = tokens }
}
