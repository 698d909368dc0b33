import HTTPService
import Homeserver

/// The route of an endpoint, and the policies that admission applies before it calls the handler.
package struct EndpointDescriptor: Sendable {
    /// The Matrix tokens that an endpoint accepts. For other credentials, see `CredentialVerifier`.
    package enum Caller: Sendable {
        /// No authentication is required, and any token is ignored.
        case anyone
        /// The token of a user or a service is optional, and is verified if the request has one.
        case anyoneOrUser
        /// A login. It accepts the `as_token` of a service, and ignores any other token.
        case anyoneOrService
        /// The token of a user or of an application service is required.
        case userOrService
        /// Like `userOrService`, but a service may act only as a bridged user. It suits changes of
        /// encryption keys, which an ordinary user would keep after the removal of the service.
        case userOrBridgedUser
        /// An access token is required, and application services are refused. A service must
        /// neither take over an account nor keep access to it after a pause.
        case userOnly
        /// Like `userOrService`, unless the room directory is configured to be public.
        case directoryReader
        /// Like `userOrService`, unless profiles are configured to be public.
        case profileReader
    }

    /// The IP rules that a request must pass before it is authenticated.
    package enum Origin: Sendable {
        case client, admin
        /// Either set of rules suffices. The login in the request then determines which applies.
        case clientOrAdmin
        /// No rules apply. This suits only endpoints that revoke access, and those that clients
        /// need to refresh their tokens: a blocked client would log out and lose its keys.
        case anywhere
    }

    /// What a request counts as in anomaly detection.
    package enum Count: Sendable {
        /// Only a use of the credential. The handler can add an amount with `Call.record`.
        case request
        case message
        /// The bytes of the response are message history.
        case history
        /// A file. The handler records the bytes as the client receives them.
        case download
        /// A long poll. The handler records the responses that contain history.
        case sync

        /// The quantity whose throttle applies before the handler runs.
        var measure: Activity.Measure? {
            switch self {
            case .request, .sync: nil
            case .message: .messages
            case .history: .historyBytes
            case .download: .downloadBytes
            }
        }
    }

    /// The kind of request body, which selects the size limit.
    package enum Body: Sendable, Equatable {
        case general, filter, accountData, toDevice
        /// The body is streamed to the handler.
        case upload
        /// A fixed limit.
        case bytes(Int)
        /// A fixed limit for a body that the handler reads with `Call.receivingBody`.
        case afterAdmission(Int)

        var isStreamed: Bool { if case .afterAdmission = self { true } else { self == .upload } }
    }

    /// The exceptions that an endpoint makes to the ordinary handling of requests.
    package struct Options: OptionSet, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// A locked user may call the endpoint.
        package static let whileLocked = Options(rawValue: 1)
        /// A suspended user may call the endpoint, although its method is not GET. The handler must
        /// not let that user publish anything.
        ///
        /// - SeeAlso: Matrix Client-Server API, "Account suspension".
        package static let whileSuspended = Options(rawValue: 2)
        /// A multi-region cluster serves the endpoint from the local replicas. Stale data would
        /// compromise logins, devices and encryption keys.
        package static let localReads = Options(rawValue: 4)
        /// The response contains a token or a password, so it is not compressed.
        package static let returnsSecret = Options(rawValue: 8)
        /// The endpoint only ends the caller's session, so it succeeds for a token of another
        /// installation. Some clients offer a new login only after a successful logout.
        package static let endsSession = Options(rawValue: 16)
    }

    let method: HTTPMethod
    /// The path below the API prefix. It serves only for routing.
    private let path: String
    let prefixes: [String]
    let caller: Caller
    let origin: Origin
    let counts: Count
    let rate: RateKind
    let body: Body
    let options: Options

    init(
        _ method: HTTPMethod,
        _ path: String,
        prefixes: [String],
        by caller: Caller,
        from origin: Origin,
        counts: Count,
        rate: RateKind,
        body: Body,
        options: Options
    ) {
        (self.method, self.path, self.prefixes) = (method, path, prefixes)
        (self.caller, self.origin, self.counts) = (caller, origin, counts)
        (self.rate, self.body) = (rate, body)
        var options = options
        if method == .get { options.insert(.whileSuspended) }
        // Every POST without an access token is assumed to be a login.
        if method == .post, caller == .anyone || caller == .anyoneOrService {
            options.insert(.returnsSecret)
        }
        self.options = options
    }

    /// The full path templates, one for each prefix.
    var templates: [String] { prefixes.map { $0 + path } }
}
