import Egress
import GatewayCore
package import HTTPService
import Logging
package import MatrixModel
import MultiRaft
import Partitions
import Primitives
package import Pushing
import Reading
import Synchronization
import Testing

/// The world outside: a push gateway that keeps what it was told, and answers as it is asked to.
package final class PushGateway: Sendable {
    private final class Records: Sendable {
        struct State {
            var answers: [HTTPResponse] = []
            var told: [JSONValue] = []
            var waiting: CheckedContinuation<JSONValue, Never>?
            /// Whoever is told next waits for an answer.
            var isBusy = false
            var unanswered: Responder?
        }

        let state = Mutex(State())

        func take(_ notification: JSONValue, _ responder: Responder) {
            let usual = HTTPResponse(json: Array(#"{"rejected":[]}"#.utf8))
            let (answer, waiting) = state.withLock { state in
                let waiting = state.waiting
                state.waiting = nil
                if waiting == nil { state.told.append(notification) }
                if state.isBusy {
                    state.isBusy = false
                    state.unanswered = responder
                    return (HTTPResponse?.none, waiting)
                }
                let answer = state.answers.isEmpty ? usual : state.answers.removeFirst()
                return (answer, waiting)
            }
            if let answer { responder.respond(answer) }
            waiting?.resume(returning: notification)
        }
    }

    private let records = Records()
    private let server: HTTPServer
    package let url: String

    package init() async throws {
        let path = "/_matrix/push/v1/notify"
        var router = Router<HTTPRoute>()
        router.add(
            .post,
            path,
            HTTPRoute { [records] request, responder in
                let told = (try? JSONValue(parsing: request.body))?["notification"] ?? .null
                records.take(told, responder)
            }
        )
        var logger = Logger(label: "gateway")
        logger.logLevel = .error
        server = try HTTPServer(
            listeners: [HTTPListener(host: "127.0.0.1", port: 0)],
            router: router,
            logger: logger
        )
        url = "http://127.0.0.1:\(try await server.start()[0].port)\(path)"
    }

    package func stop() async { await server.stop(withinMilliseconds: 100) }

    /// What it is told next, or was told and nobody asked for yet.
    package func next() async -> JSONValue {
        await withCheckedContinuation { continuation in
            let told = records.state.withLock { state -> JSONValue? in
                guard state.told.isEmpty else { return state.told.removeFirst() }
                state.waiting = continuation
                return nil
            }
            if let told { continuation.resume(returning: told) }
        }
    }

    /// Its next answers; after them it takes everything.
    package func answer(_ answers: HTTPResponse...) {
        records.state.withLock { $0.answers += answers }
    }

    /// Its next answer waits until `answerLast`.
    package func waitWithAnswer() { records.state.withLock { $0.isBusy = true } }

    package func answerLast(_ answer: HTTPResponse) {
        let responder = records.state.withLock { state in
            defer { state.unanswered = nil }
            return state.unanswered
        }
        responder?.respond(answer)
    }

    /// The body of `POST /pushers/set`.
    package func pusher(key: String = "key", append: Bool = false) -> String {
        #"{"kind":"http","app_id":"app","pushkey":"\#(key)","app_display_name":"App","#
            + #""device_display_name":"Phone","lang":"en","append":\#(append),"#
            + #""data":{"url":"\#(url)","format":"event_id_only","x":1}}"#
    }
}

extension TestServer {
    /// What pushes for this server's users, until it is stopped.
    package func pushing(
        _ settings: PushService.Settings = PushService.Settings()
    ) -> PushService {
        var egress = EgressClient.Settings()
        egress.timeoutMilliseconds = 60_000
        egress.isAllowedInside = { $0 == IPAddress("127.0.0.1") }
        let (node, gateway) = (node, gateway)
        return PushService(
            settings,
            reading: gateway.reading,
            feed: feed,
            client: EgressClient(egress),
            leads: { Set(node.partitions().filter(\.isLeader).map(\.partition)) },
            isAlone: { true },
            perform: { (try? await gateway.perform($0, in: $1)) != nil }
        )
    }
}
