import Encryption
import GatewayCore
import HTTPService
import MatrixModel
import Platform
import Primitives

/// `GET /_matrix/client/v3/voip/turnServer`
/// <https://spec.matrix.org/v1.19/client-server-api/#get_matrixclientv3voipturnserver>
///
/// The TURN server has no accounts. It accepts a username that contains an expiry time, with an
/// HMAC of that username under the shared secret as the password.
extension Endpoint {
    static let turnServer = Endpoint(
        .get,
        "/voip/turnServer",
        by: .userOrService,
        counts: .request,
        options: .returnsSecret
    ) { call in
        guard let relay = call.settings.turnServer else { return .empty }
        let end = call.time.milliseconds / 1_000 + UInt64(relay.seconds)
        let name = "\(end):\(call.user)"
        let code = Cipher.hmacSHA1(key: Array(relay.secret.utf8), Array(name.utf8))
        return Reply([
            "password": .string(Base64.padded(code)),
            "ttl": .integer(Int64(relay.seconds)),
            "uris": .array(relay.addresses.map { .string($0) }),
            "username": .string(name),
        ])
    }
}
