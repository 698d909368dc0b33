import Credentials
import Encryption
package import GatewayCore
import HTTPService
package import Homeserver
import MatrixModel
import Primitives
import Queries

extension AccountCall {
    private static let loggedOut = MatrixError(
        .unknownToken,
        "Your login has expired or was revoked. Run `warbler login` again."
    )

    /// Verifies the token of a remote CLI login. The credential is a `RoleHolder`.
    package func holderOfCLILogin() async throws -> CredentialHolder {
        // A caller with a known token is not guessing, so it is exempt from the rate limit that
        // token guessing from the same network triggers.
        guard let token = request.bearerToken,
            accounts.deviceGrant.holder(of: token, now: time) != nil
        else {
            try gateway.limit(.unknownToken, base.network)
            throw Self.loggedOut
        }
        guard let holder = try await accounts.cliLoginHolder(of: token), holder.restriction == nil
        else { throw Self.loggedOut }
        let name = hexadecimal(Array(Cipher.sha256(Array(token.utf8)).prefix(4)))
        return CredentialHolder(
            of: holder,
            actingAs: holder.userID,
            roles: [holder.role],
            at: .admin,
            queue: "CLI logins of \(holder.userID)",
            use: .oneNetwork(name: "CLI login \(name)")
        )
    }
}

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
        let holder = try await RoleDirectory(gateway).holder(known.userID)
        return holder.row.roleGeneration == known.tenure ? holder : nil
    }
}
