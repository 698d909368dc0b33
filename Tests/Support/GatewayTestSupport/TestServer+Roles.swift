import Accounts
package import Homeserver

extension TestServer {
    /// Makes somebody, and gives them a role on the machine.
    package func user(_ name: String, as role: Role) async throws -> TestUser {
        let made = try await user(name)
        _ = try await RoleAdministration(accounts, by: nil).give(role, to: name)
        return made
    }
}
