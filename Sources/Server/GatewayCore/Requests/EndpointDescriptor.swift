import HTTPService
import Homeserver

/// The route of an endpoint, and the checks that the gateway applies before it calls the handler.
package struct EndpointDescriptor: Sendable {
    /// The authentication that an endpoint requires.
    package enum Caller: Sendable {
        /// No authentication is required, and any token is ignored.
        case anyone
        /// An access token is optional, and is verified if the request has one.
        case anyoneOrUser
        /// An access token is required.
        case user
        /// An access token is required, and application services are refused. A service must
        /// neither take over an account nor keep access to it after a pause.
        case userOnly
        /// An access token is required unless the room directory is configured to be public.
        case directoryReader
        /// An access token is required unless profiles are configured to be public.
        case profileReader
    }

    /// The kind of request body, which selects the size limit.
    package enum Body: Sendable {
        case general, filter, accountData, toDevice
        /// The body is streamed to the handler.
        case upload
    }

    let method: HTTPMethod
    /// The path below the API prefix.
    let path: String
    let prefixes: [String]
    let caller: Caller
    let rate: RateKind
    let body: Body
    let listeners: [Listener]?

    /// Whether the response contains a token or a password. This applies to every unauthenticated
    /// POST, which is assumed to be a login, and to a few endpoints that issue credentials.
    var returnsSecret: Bool {
        if method == .post, case .anyone = caller { return true }
        return Self.secretPaths.contains(path)
    }

    private static let secretPaths: Set = [
        "/login/get_token", "/user/{userId}/openid/request_token", "/voip/turnServer",
        "/delayed_events",
    ]

    /// Whether locked users may call the endpoint. They may only log out.
    var isOpenToLocked: Bool { path == "/logout" || path == "/logout/all" }

    /// Whether the endpoint needs no access token, but accepts the `as_token` of a service.
    var isAppServiceLogin: Bool { method == .post && (path == "/login" || path == "/register") }

    /// Whether the endpoint is a long poll that responds when there are updates.
    var isSync: Bool { path.hasSuffix("/sync") }

    /// Whether a multi-region cluster serves the endpoint from the local replicas. Logins, devices
    /// and encryption keys are absent, because stale data would compromise them.
    var readsLocally: Bool {
        if method == .post { return Self.localPostPaths.contains(path) }
        return method == .get && Self.localGetPrefixes.contains { path.hasPrefix($0) }
    }

    private static let localGetPrefixes = [
        "/rooms/", "/room_summary/", "/summary/", "/joined_rooms", "/mutual_rooms", "/directory/",
        "/publicRooms", "/profile/", "/presence/", "/user/", "/pushrules", "/pushers",
        "/notifications",
    ]
    /// Clients upload their filter at every start. A filter that already exists is only read.
    private static let localPostPaths: Set = [
        "/publicRooms", "/search", "/user_directory/search", "/user/{userId}/filter",
    ]

    /// The full path templates, one for each prefix.
    var templates: [String] { prefixes.map { $0 + path } }
}
