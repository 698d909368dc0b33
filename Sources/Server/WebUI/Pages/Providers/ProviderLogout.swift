import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import Keyspace
import MatrixModel
import Primitives
import Providers
import Reading

/// Where a provider tells that somebody has logged out there
/// (<https://openid.net/specs/openid-connect-backchannel-1_0.html>). It ends what they showed on our pages. Their apps
/// stay logged in, or every evening would cost them their keys, unless the configuration says so.
extension Endpoint {
    static let providerLogout = Endpoint(
        .post,
        "/warbler/logout/{provider}",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        body: .filter,
        work: .oauth { call in
            let token = try OAuthFields(call.request.formItems).need("logout_token")
            guard let client = call.accounts.providers[call.path("provider")] else {
                throw OAuthRefusal(.invalidRequest, "Unknown OIDC provider")
            }
            // All people of a provider come from one address: only what is no word of a logout counts.
            let address = ByteString(call.request.remoteAddress.network.description)
            try call.gateway.limit(.unknownToken, address)
            let logout: OpenIDLogout
            do throws(OpenIDFailure) { logout = try await client.logout(token) } catch {
                call.gateway.note(
                    ProviderFailure(client.provider.id, error),
                    call.request.template
                )
                if case .unavailable = error {
                    throw MatrixError.unavailable("The OIDC provider is unreachable. Retry later.")
                }
                throw OAuthRefusal(.invalidRequest, "logout_token is not a valid logout token")
            }
            call.gateway.giveBack([Gateway.Cost(.unknownToken, address)])
            try await call.accounts.end(logout, at: client.provider)
            return HTTPResponse(oauth: [:])
        }
    )
}

extension AccountService {
    /// Once for each logout, however often and to whichever node it is told.
    fileprivate func end(_ logout: OpenIDLogout, at provider: OpenIDProvider) async throws {
        let identity = ForeignIdentity(provider: provider.id, subject: logout.subject)
        guard let account = try await account(of: identity) else { return }
        let user = account.userID
        let command = Command(
            id: CommandID(of: Array("logout \(provider.id) \(logout.id)".utf8)),
            // Longer than such a token holds.
            answerLifetime: 2 * Command.mintedLifetime,
            action: provider.endsChats
                ? .removeDevices(RemoveDevices(userID: user, deviceIDs: []))
                : .endPageSessions(EndPageSessions(of: user))
        )
        _ = try await gateway.perform(command, in: gateway.node.map.partition(of: user))
    }
}
