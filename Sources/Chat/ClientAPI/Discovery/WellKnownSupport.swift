import GatewayCore
import HTTPService
import MatrixModel

/// `GET /.well-known/matrix/support`
/// <https://spec.matrix.org/v1.15/client-server-api/#getwell-knownmatrixsupport>
extension Endpoint {
    static let wellKnownSupport = Endpoint(
        .get,
        "/.well-known/matrix/support",
        prefixes: [""],
        by: .anyone,
        counts: .request
    ) { call in
        let branding = call.policies.branding
        guard let contact = branding.supportContact else {
            throw MatrixError.notFound("This server has no support contact configured")
        }
        if branding.hasSupportPage { return Reply(["support_page": .string(contact)]) }
        return Reply(["contacts": [["email_address": .string(contact), "role": "m.role.admin"]]])
    }
}
