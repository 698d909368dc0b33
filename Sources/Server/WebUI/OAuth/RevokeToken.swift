import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Reading

/// Logs out the device that a token belongs to, whoever brings it: also one that was found lying about
/// (<https://spec.matrix.org/v1.19/client-server-api/#token-revocation>).
extension Endpoint {
    static let revokeToken = Endpoint(
        .post,
        "/warbler/revoke",
        prefixes: ["/_matrix/client/unstable"],
        by: .anyone,
        body: .filter,
        work: .oauth { call in
            let text = try OAuthFields(call.request.formItems).need("token")
            try await call.closeDeskLogin(text)
            let gateway = call.gateway
            let known =
                gateway.renewable(text, .refresh).map { ($0.mac, $0.partition) }
                ?? (try? gateway.mac(of: text)).map { ($0.bytes, $0.partition) }
            // One that is void already is as it should be.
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
