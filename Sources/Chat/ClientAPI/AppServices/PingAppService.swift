import GatewayCore
import HTTPService
import MatrixModel
import Primitives

/// `POST /_matrix/client/v1/appservice/{appserviceId}/ping`
/// <https://spec.matrix.org/v1.15/application-service-api/#post_matrixclientv1appserviceappserviceidping>
extension Endpoint {
    static let pingAppService = Endpoint(
        .post,
        "/appservice/{appserviceId}/ping",
        prefixes: APIPrefixes.first,
        by: .userOrService,
        counts: .request
    ) { call in
        guard let service = call.appService,
            service.appService?.id.sameBytes(as: call.path("appserviceId")) == true
        else {
            throw MatrixError.forbidden("Only an application service can ping itself")
        }
        let id = try call.optionalBody().text("transaction_id").map { ByteString($0) }
        let duration = try await call.gateway.appServices.ping(service, transactionID: id)
        return Reply { $0.member("duration_ms", duration) }
    }
}
