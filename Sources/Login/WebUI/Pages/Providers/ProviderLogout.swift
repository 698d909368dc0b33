import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import IdentityProviders
import MatrixModel
import Primitives
import Projections
import Queries

/// OIDC back-channel logout (<https://openid.net/specs/openid-connect-backchannel-1_0.html>).
///
/// A logout ends the user's browser sessions. Matrix sessions stay logged in unless the
/// configuration says otherwise, because users would lose their encryption keys with every routine
/// logout.
extension Endpoint {
    static let providerLogout = Endpoint(
        .post,
        "/warbler/logout/{provider}",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        from: .anywhere,
        counts: .request,
        body: .filter,
        work: .oauth { call in
            let token = try OAuthFields(call.request.formItems).requiredValue("logout_token")
            guard let client = call.accounts.providers[call.path("provider")] else {
                throw OAuthError(.invalidRequest, "Unknown OIDC provider")
            }
            // All logouts of a provider come from one address, so only invalid tokens count against
            // the limit.
            let address = call.base.network
            try call.gateway.limit(.unknownToken, address)
            let logout: OpenIDLogout
            do throws(OpenIDFailure) { logout = try await client.logout(token) } catch {
                call.gateway.reportError(
                    ProviderFailure(client.provider.id, error),
                    call.request.template
                )
                if case .unavailable = error {
                    throw MatrixError.unavailable("The OIDC provider is unreachable. Retry later.")
                }
                throw OAuthError(.invalidRequest, "logout_token is not a valid logout token")
            }
            call.gateway.refund([Gateway.Cost(.unknownToken, address)])
            try await call.accounts.end(logout, at: client.provider)
            return HTTPResponse(oauth: [:])
        }
    )
}

extension AccountService {
    /// Applies a logout once, regardless of how often and on which node it is received. A logout
    /// for an unreachable region is queued, because most providers do not repeat it. A logout that
    /// can be neither applied nor queued fails with status 503.
    fileprivate func end(_ logout: OpenIDLogout, at provider: OpenIDProvider) async throws {
        let identity = ExternalIdentity(provider: provider.id, subject: logout.subject)
        var linked = try await self.account(of: identity, .confirmedIfReachable)
        // The other side of a network cut may have linked the identity.
        if linked == nil { linked = try await self.account(of: identity) }
        guard let account = linked else { return }
        let request = LogoutRequested(
            userID: account.userID,
            keyID: account.keyID,
            removesDevices: provider.logoutEndsSessions
        )
        let home = gateway.node.partition(of: account.userID)
        func command(_ action: Command.Action) -> Command {
            Command(
                id: CommandID(of: Array("logout \(provider.id) \(logout.id)".utf8)),
                // This is longer than the lifetime of a logout token.
                resultLifetime: 2 * Command.generatedIDLifetime,
                action: action
            )
        }
        do { _ = try await gateway.perform(command(request.action), in: home) } catch {
            guard gateway.reading.isUnreachable(home), let queue = gateway.node.lockQueue() else {
                throw error
            }
            let queued = QueueLogout(request, home: home)
            _ = try await gateway.perform(command(.queueLogout(queued)), in: queue)
        }
    }
}
