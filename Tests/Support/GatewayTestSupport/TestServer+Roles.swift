import Accounts
package import Homeserver

/// A helper that registers test users with a role.
extension TestServer {
    /// Registers a user and assigns a role, as a local administrator would.
    package func user(_ name: String, as role: Role) async throws -> TestUser {
        let made = try await user(name)
        _ = try await RoleAdministration(accounts, by: nil).assign(role, to: name)
        return made
    }
}
