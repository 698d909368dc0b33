import Egress
import HTTPService
import IdentityProviders
import Logging
import MatrixModel
import Synchronization

/// A local OpenID provider whose responses the test controls.
final class TestProvider: Sendable {
    struct State: Sendable {
        var metadata: JSONValue = [:]
        var keys: [JSONValue] = []
        /// The status and body that the token endpoint returns.
        var tokens: (status: Int, body: JSONValue) = (200, [:])
        var userInfo: JSONValue = [:]
        /// The number of requests for each path.
        var requestCounts: [String: Int] = [:]
        var forms: [[String: String]] = []
        var authorizations: [String] = []
    }

    let state = Mutex(State())
    let issuer: String
    private let server: HTTPServer

    init() async throws {
        var logger = Logger(label: "test")
        logger.logLevel = .error
        let box = Box()
        var router = Router<HTTPRoute>()
        for method in [HTTPMethod.get, .post] {
            router.add(
                method,
                "/{path...}",
                HTTPRoute { request, responder in
                    let answer = box.provider.withLock { $0 }?.answer(request)
                    responder.respond(answer ?? HTTPResponse(status: 500, json: []))
                }
            )
        }
        let server = try HTTPServer(
            listeners: [HTTPListener(host: "127.0.0.1", port: 0)],
            router: router,
            logger: logger
        )
        self.server = server
        issuer = "http://127.0.0.1:\(try await server.start()[0].port)"
        state.withLock { [issuer] in
            $0.metadata = [
                "issuer": .string(issuer), "authorization_endpoint": .string(issuer + "/login"),
                "token_endpoint": .string(issuer + "/token"),
                "jwks_uri": .string(issuer + "/keys"),
                "userinfo_endpoint": .string(issuer + "/person"),
            ]
        }
        box.provider.withLock { $0 = self }
    }

    private final class Box: Sendable {
        let provider = Mutex<TestProvider?>(nil)
    }

    func stop() async { await server.stop(withinMilliseconds: 100) }

    private func answer(_ request: HTTPRequest) -> HTTPResponse {
        let path = request.parameters["path"] ?? ""
        let (status, body): (Int, JSONValue) = state.withLock { state in
            state.requestCounts[path, default: 0] += 1
            if let secret = request.header("authorization") { state.authorizations.append(secret) }
            switch path {
            case ".well-known/openid-configuration": return (200, state.metadata)
            case "keys": return (200, ["keys": .array(state.keys)])
            case "token":
                let items = ((try? request.formItems) ?? []).map { ($0.name, $0.value) }
                state.forms.append(Dictionary(items) { $1 })
                return state.tokens
            case "person": return (200, state.userInfo)
            default: return (404, [:])
            }
        }
        return HTTPResponse(status: status, json: body.serialized())
    }
}
