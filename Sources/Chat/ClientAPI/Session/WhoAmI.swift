import Credentials
import GatewayCore
import HTTPService
import MatrixModel
import Primitives

/// `GET /_matrix/client/v3/account/whoami`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv3accountwhoami>
extension Endpoint {
    static let whoAmI = Endpoint(.get, "/account/whoami", by: .userOrService, counts: .request) {
        call in
        Reply {
            $0.member("user_id", call.user)
            if call.appService == nil || call.session.deviceID != .ofAppService {
                $0.member("device_id", call.session.deviceID)
            }
            $0.member("is_guest", false)
        }
    }
}
