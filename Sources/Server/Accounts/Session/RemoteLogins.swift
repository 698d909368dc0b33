import GatewayCore
package import Homeserver
import Identity
import MatrixModel
import Reading

extension AccountService {
    /// Whose login a token is, with all that was recorded before at whichever node; nil where it has ended. Nothing of it
    /// is remembered.
    package func deskHolder(of token: String) async throws -> RoleHolder? {
        guard let known = deviceGrant.holder(of: token, now: gateway.time),
            let account = try await gateway.account(known.userID),
            account.passwordVersion == known.passwordVersion,
            try account.deskLogins().contains(AccessToken.mac(token, key: gateway.node.tokenKey))
        else { return nil }
        let person = try await gateway.holder(known.userID)
        return person.row.tenure == known.tenure ? person : nil
    }
}
