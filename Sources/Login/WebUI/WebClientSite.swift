import Configuration
package import GatewayCore
package import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Synchronization

/// The website of a web client that this node serves: its files and a generated `config.json`.
package final class WebClientSite: Sendable {
    private let files: StaticFiles
    private let gateway = Mutex<Gateway?>(nil)

    package init(directory: String) {
        files = StaticFiles(directory: directory, requiresIndex: true)
    }

    /// Starts serving, once the IP rules and the branding are known.
    package func open(behind gateway: Gateway) { self.gateway.withLock { $0 = gateway } }

    /// Responds to a request for a decoded path without its leading slash.
    package func serve(_ path: String, to request: HTTPRequest, _ responder: Responder) {
        guard let gateway = gateway.withLock({ $0 }) else {
            return responder.respond(
                .retryLater("The server is starting. Reload this page shortly.")
            )
        }
        guard gateway.admits(request.remoteAddress, as: nil, at: .client) else {
            return gateway.rejectBlockedAddress(request.remoteAddress, responder)
        }
        // Element prefers `config.HOST.json`.
        guard path.hasPrefix("config."), path.hasSuffix(".json") else {
            return files.serve(path, to: request, responder)
        }
        let config = Self.config(gateway.settings, gateway.policies.current.branding)
        var response = HTTPResponse(json: config.serialized())
        response.headers += StaticFiles.securityHeaders + [HTTPHeader("Cache-Control", "no-cache")]
        responder.respond(response)
    }

    /// Returns the settings of Element Web, which replace its default third-party services.
    ///
    /// - SeeAlso: <https://github.com/element-hq/element-web/blob/develop/docs/config.md>
    private static func config(_ settings: GatewaySettings, _ branding: Branding) -> JSONValue {
        let base = settings.publicBaseURL ?? ""
        let logo = (NetworkURL(base)?.origin ?? "") + branding.logoPath
        let hasGroupCalls = JSONValue.bool(settings.calls.livekitServiceURL != nil)
        let server: JSONValue = [
            "base_url": .string(base), "server_name": .string(settings.serverName),
        ]
        let features: JSONValue = [
            "UIFeature.feedback": false, "UIFeature.identityServer": false,
            "UIFeature.shareSocial": false, "fallbackICEServerAllowed": false,
            "UIFeature.registration": .bool(settings.registration != .closed),
            // Without LiveKit, a group call would be a widget on a public Jitsi server.
            "UIFeature.widgets": hasGroupCalls,
        ]
        return [
            "default_server_config": ["m.homeserver": server],
            "disable_custom_urls": true, "disable_guests": true, "disable_3pid_login": true,
            "sso_redirect_options": ["immediate": .bool(settings.isOAuthAdvertised)],
            "brand": .string(branding.name),
            "branding": ["auth_header_logo_url": .string(logo), "logo_link_url": .string(base)],
            "integrations_ui_url": nil, "integrations_rest_url": nil,
            "integrations_widgets_urls": [],
            "jitsi": ["preferred_domain": "jitsi.invalid"],
            "element_call": ["use_exclusively": hasGroupCalls],
            "features": ["feature_group_calls": hasGroupCalls],
            "setting_defaults": features,
        ]
    }
}
