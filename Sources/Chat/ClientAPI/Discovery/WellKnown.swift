import Configuration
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
        let policies = call.policies
        // Clients cannot log in without this document, so unusable extra keys must not break it.
        let extra = Array((policies.configuration.server.wellKnown ?? "{}").utf8)
        var response = (try? JSONValue(parsing: extra)) ?? .object([])
        response["m.homeserver"] = ["base_url": .string(url)]
        if policies.newRoomEncryption == .never {
            var options = JSONValue.object(response["io.element.e2ee"]?.members ?? [])
            options.merge([JSONValue.Member("default", false), .init("force_disable", true)])
            response["io.element.e2ee"] = options
        }
        if let transports = call.settings.rtcTransports {
            response["org.matrix.msc4143.rtc_foci"] = transports
        }
        return Reply(response)
    }
}
