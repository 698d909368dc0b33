import GatewayCore
package import Homeserver
import Identity
import MatrixModel
import Queries

/// Finds the user of a remote CLI login token.
extension AccountService {
    /// Returns the user of a remote CLI login token, or nil if the login has ended. The lookup is
    /// never cached and reflects earlier changes on all nodes.
    package func cliLoginHolder(of token: String) async throws -> RoleHolder? {
        guard let known = deviceGrant.holder(of: token, now: gateway.time),
            let account = try await gateway.account(known.userID),
            account.passwordVersion == known.passwordVersion,
            try account.cliLogins().contains(AccessToken.mac(token, key: gateway.node.tokenKey))
        else { return nil }
        let holder = try await gateway.holder(known.userID)
        return holder.row.roleGeneration == known.tenure ? holder : nil
    }
}
