import Accounts
import Agents
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Queries

/// Logs out the device that a token belongs to. Anyone may call it, including someone who has found
/// a leaked token (<https://spec.matrix.org/v1.19/client-server-api/#token-revocation>).
extension Endpoint {
    static let revokeToken = Endpoint(
        .post,
        "/warbler/revoke",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        from: .anywhere,
        counts: .request,
        body: .filter,
        work: .oauth { call in
            let text = try OAuthFields(call.request.formItems).requiredValue("token")
            try await call.closeCLILogin(text)
            let gateway = call.gateway
            if let (id, userID) = try await AgentGrantStore(gateway).parseAgentToken(text) {
                try await call.revokeGrant(id, of: userID)
            }
            let token = try gateway.importedTokens.lookUp(text)?.token ?? text
            let known =
                gateway.parseRefreshableToken(token, .refresh).map { ($0.mac, $0.partition) }
                ?? (try? gateway.mac(of: token)).map { ($0.bytes, $0.partition) }
            // Revoking a token that is already invalid succeeds.
            if let (mac, partition) = known,
                let owner = try await gateway.reading.latestSession(mac, in: partition)
            {
                let gone = RemoveDevices(userID: owner.userID, deviceIDs: [owner.deviceID])
                try await call.perform(.removeDevices(gone), in: partition)
            }
            return HTTPResponse(oauth: [:])
        }
    )
}
