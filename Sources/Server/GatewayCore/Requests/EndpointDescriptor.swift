import HTTPService
import Homeserver

/// The route of an endpoint, and the checks that the gateway applies before it calls the handler.
package struct EndpointDescriptor: Sendable {
    package enum Caller: Sendable {
        /// Anybody; a token is not looked at.
        case anyone
        /// Whoever has an access token.
        case user
        /// The same, or anybody where the server's settings open its directory.
        case directoryReader
        /// The same, unless profiles are shown to anybody.
        case profileReader
    }

    package enum Body: Sendable {
        case general, filter, accountData, toDevice
        /// Taken as it comes.
        case upload
    }

    let method: HTTPMethod
    /// Below the API's prefix.
    let path: String
    let prefixes: [String]
    let caller: Caller
    let rate: RateKind
    let body: Body
    let listeners: [Listener]?

    /// Whether it answers with a token or a password: whoever posts without being logged in is about to be, and
    /// a few hand them out to others.
    var answersSecret: Bool {
        if method == .post, case .anyone = caller { return true }
        return Self.secretPaths.contains(path)
    }

    private static let secretPaths: Set = [
        "/login/get_token", "/user/{userId}/openid/request_token", "/voip/turnServer",
    ]

    /// Whether locked people are served: they may leave.
    var isOpenToLocked: Bool { path == "/logout" || path == "/logout/all" }

    /// Whether its answer may come when there is news.
    var isSync: Bool { path.hasSuffix("/sync") }

    /// The whole paths it answers.
    var templates: [String] { prefixes.map { $0 + path } }
}
