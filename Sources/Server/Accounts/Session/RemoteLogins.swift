import GatewayCore
package import HTTPService
package import Homeserver
import Identity
import MatrixModel
import Primitives
import Queries

/// Finds the user of a remote CLI login token.
extension AccountService {
    private static let loggedOut = MatrixError(
        .unknownToken,
        "Your login has expired or was revoked. Run `warbler login` again."
    )

    /// Authenticates a request that carries the token of a remote CLI login.
    package func cliUser(of request: HTTPRequest) async throws -> RoleHolder {
        let call = Call(anonymous: request, gateway)
        // A caller with a known token is not guessing, so it is exempt from the rate limit that
        // token guessing from the same network triggers.
        guard let token = request.bearerToken,
            deviceGrant.holder(of: token, now: gateway.time) != nil
        else {
            try call.admit(nil, at: .admin)
            try gateway.limit(.unknownToken, ByteString(request.remoteAddress.network.description))
            throw Self.loggedOut
        }
        // Limit by token first, so that a stolen token that has been revoked cannot use up its
        // user's rate limit.
        try gateway.limit(.other, ByteString("desk login \(token.prefix(20))"))
        let holder = try await cliLoginHolder(of: token)
        // That read also brought the IP rules up to date.
        try call.admit(holder?.role, of: holder?.userID, at: .admin)
        guard let holder, holder.restriction == nil else { throw Self.loggedOut }
        try gateway.limit(.other, ByteString("desk of \(holder.userID)"))
        return holder
    }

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
