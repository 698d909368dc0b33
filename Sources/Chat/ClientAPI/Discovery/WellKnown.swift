import GatewayCore
import HTTPService
import MatrixModel

/// `GET /.well-known/matrix/client`
/// <https://spec.matrix.org/v1.15/client-server-api/#getwell-knownmatrixclient>
extension Endpoint {
    static let wellKnown = Endpoint(
        .get,
        "/.well-known/matrix/client",
        prefixes: [""],
        by: .anyone,
        from: .anywhere,
        counts: .request
    ) { call in
        guard let url = call.settings.publicBaseURL else {
            throw MatrixError.notFound("This server has no public base URL configured")
        }
        var response: JSONValue = ["m.homeserver": ["base_url": .string(url)]]
        if let transports = call.settings.rtcTransports {
            response["org.matrix.msc4143.rtc_foci"] = transports
        }
        return Reply(response)
    }
}
