import Configuration
import GatewayCore
import HTTPService
import MatrixModel

private let rtcPrefixes = ["/_matrix/client/unstable/org.matrix.msc4143"]

/// `GET /_matrix/client/unstable/org.matrix.msc4143/rtc/transports`
/// <https://github.com/matrix-org/matrix-spec-proposals/pull/4143>
extension Endpoint {
    static let rtcTransports = Endpoint(
        .get,
        "/rtc/transports",
        prefixes: rtcPrefixes,
        by: .userOrService,
        counts: .request
    ) { call in
        Reply(["rtc_transports": call.settings.rtcTransports ?? .array([])])
    }
}

extension GatewaySettings {
    /// The list of media services for group calls, or nil if none is configured.
    var rtcTransports: JSONValue? {
        guard let callsURL = calls.livekitServiceURL else { return nil }
        return [["type": "livekit", "livekit_service_url": .string(callsURL)]]
    }
}
