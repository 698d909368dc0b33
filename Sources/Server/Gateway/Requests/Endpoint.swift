import HTTPService
import Homeserver
import MatrixModel

/// One endpoint of the Client-Server API: how it is reached, what it asks of the caller, and what
/// it does. Each is a value in a file of its own, listed in `Endpoint.byAction`.
struct Endpoint: Sendable {
    /// Runs on the request threads: may block on reads, and may wait.
    typealias Answer = @Sendable (Call) async throws -> Reply
    /// Runs on an event loop, or a request thread: must not block. Answers later by the call.
    typealias Start = @Sendable (Call, Responder) -> Void
    /// Runs on the threads for files: may wait for disks, and for a body that is on its way.
    typealias Respond = @Sendable (Call) async throws -> HTTPResponse
    typealias Refuse = @Sendable (Call, MatrixError) -> HTTPResponse
    typealias Explain = @Sendable (MatrixError) -> HTTPResponse

    enum Caller: Sendable {
        /// Anybody; a token is not looked at.
        case anyone
        /// Whoever has an access token.
        case user
        /// The same, or anybody where the server's settings open its directory.
        case directoryReader
        /// The same, unless profiles are shown to anybody.
        case profileReader
    }

    enum Work: Sendable {
        case answer(Answer)
        case start(Start)
        case respond(Respond)
        /// As `answer`, for who does not speak Matrix: what went wrong is said in other words as well.
        case speak(Respond, refuse: Refuse)

        /// Nil where errors are answered as everywhere.
        func explanation(_ call: Call) -> Explain? {
            guard case .speak(_, let refuse) = self else { return nil }
            return { refuse(call, $0) }
        }
    }

    let method: HTTPMethod
    /// Below the API's prefix.
    let path: String
    let prefixes: [String]
    let caller: Caller
    let rate: RateKind
    let body: Body
    let work: Work
    let listeners: [Listener]?

    enum Body: Sendable {
        case general, filter, accountData, toDevice
        /// Taken as it comes.
        case upload
    }

    /// Endpoints of r0 moved to v3 as they were; clients of both exist.
    static let releases = ["/_matrix/client/r0", "/_matrix/client/v3"]
    /// Endpoints that came later.
    static let first = ["/_matrix/client/v1"]
    /// Where files are uploaded, and were downloaded before v1.11.
    static let mediaReleases = ["/_matrix/media/r0", "/_matrix/media/v3"]
    /// Where files are downloaded. Some clients know the old paths only.
    static let mediaReading = ["/_matrix/client/v1/media"] + mediaReleases

    init(
        _ method: HTTPMethod,
        _ path: String,
        prefixes: [String] = Endpoint.releases,
        by caller: Caller = .user,
        rate: RateKind = .other,
        body: Body = .general,
        _ answer: @escaping Answer
    ) {
        self.init(
            method,
            path,
            prefixes: prefixes,
            by: caller,
            rate: rate,
            body: body,
            work: .answer(answer)
        )
    }

    init(
        _ method: HTTPMethod,
        _ path: String,
        prefixes: [String] = Endpoint.releases,
        by caller: Caller = .user,
        rate: RateKind = .other,
        body: Body = .general,
        work: Work
    ) {
        self.method = method
        self.path = path
        self.prefixes = prefixes
        self.caller = caller
        self.rate = rate
        self.body = body
        self.work = work
        listeners = Self.listeners(of: path)
    }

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

/// What an endpoint answers: a JSON body with 200, unless an error is thrown.
struct Reply: Sendable {
    let body: [UInt8]

    init(_ body: [UInt8]) { self.body = body }

    /// `{}`
    static let empty = Reply(Array("{}".utf8))

    init(_ write: (inout JSONWriter) -> Void) {
        var writer = JSONWriter()
        writer.object(write)
        body = writer.finish()
    }

    init(_ value: JSONValue) { body = value.serialized() }
}
