import Accounts
import GatewayCore
import HTTPService
import MatrixModel

/// `GET /_matrix/client/v1/register/m.login.registration_token/validity`
/// <https://spec.matrix.org/v1.15/client-server-api/#get_matrixclientv1registermloginregistration_tokenvalidity>
extension Endpoint {
    static let registrationTokenValidity = Endpoint(
        .get,
        "/register/m.login.registration_token/validity",
        prefixes: APIPrefixes.first,
        by: .anyone,
        counts: .request,
        rate: .loginPerAddress
    ) { call in
        guard let token = call.request.query("token") else {
            throw MatrixError.missingParam("token")
        }
        guard case .token(let expected) = call.settings.registration else {
            throw MatrixError.forbidden("Registration with a token is not enabled on this server")
        }
        return Reply(["valid": .bool(Call.isEqual(token, expected))])
    }
}
