import Egress
import GatewayCore
package import HTTPService
import Logging
package import MatrixModel
import MultiRaft
import Partitions
import Platform
package import Primitives
package import PushDelivery
package import Queries
import Synchronization
import Testing

/// A fake push gateway that stores the notifications it receives and returns scripted responses.
package final class PushGateway: Sendable {
    private final class NotificationInbox: Sendable {
        struct State {
            var responses: [HTTPResponse] = []
            var received: [JSONValue] = []
            var waiting: CheckedContinuation<JSONValue, Never>?
            /// Whether the response to the next notification is held back.
            var isBusy = false
            var heldResponder: Responder?
        }

        let state = Mutex(State())

        func take(_ notification: JSONValue, _ responder: Responder) {
            let accepted = HTTPResponse(json: Array(#"{"rejected":[]}"#.utf8))
            let (reply, waiting) = state.withLock { state in
                let waiting = state.waiting
                state.waiting = nil
                if waiting == nil { state.received.append(notification) }
                if state.isBusy {
                    state.isBusy = false
                    state.heldResponder = responder
                    return (HTTPResponse?.none, waiting)
                }
                let reply = state.responses.isEmpty ? accepted : state.responses.removeFirst()
                return (reply, waiting)
            }
            if let reply { responder.respond(reply) }
            waiting?.resume(returning: notification)
        }
    }

    private let inbox = NotificationInbox()
    private let server: HTTPServer
    package let url: String

    package init() async throws {
        let path = "/_matrix/push/v1/notify"
        var router = Router<HTTPRoute>()
        router.add(
            .post,
            path,
            HTTPRoute { [inbox] request, responder in
                let received = (try? JSONValue(parsing: request.body))?["notification"] ?? .null
                inbox.take(received, responder)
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

    /// Returns the oldest unread notification, or waits for the next one.
    package func next() async -> JSONValue {
        await withCheckedContinuation { continuation in
            let received = inbox.state.withLock { state -> JSONValue? in
                guard state.received.isEmpty else { return state.received.removeFirst() }
                state.waiting = continuation
                return nil
            }
            if let received { continuation.resume(returning: received) }
        }
    }

    /// Queues the next responses. After these, the gateway accepts every notification.
    package func reply(_ responses: HTTPResponse...) {
        inbox.state.withLock { $0.responses += responses }
    }

    /// Holds back the next response until `releaseResponse` is called.
    package func holdNextResponse() { inbox.state.withLock { $0.isBusy = true } }

    package func releaseResponse(_ reply: HTTPResponse) {
        let responder = inbox.state.withLock { state in
            defer { state.heldResponder = nil }
            return state.heldResponder
        }
        responder?.respond(reply)
    }

    /// Returns a request body for `POST /pushers/set` that points to this gateway.
    package func pusher(key: String = "key", append: Bool = false) -> String {
        #"{"kind":"http","app_id":"app","pushkey":"\#(key)","app_display_name":"App","#
            + #""device_display_name":"Phone","lang":"en","append":\#(append),"#
            + #""data":{"url":"\#(url)","format":"event_id_only","x":1}}"#
    }
}

extension TestServer {
    /// Returns a push service for this server's users, which runs until it is stopped.
    package func pushing(
        _ settings: PushService.Settings = PushService.Settings(),
        reading: ReadService? = nil,
        featureLevel: FeatureLevel? = nil,
        report: @escaping @Sendable (any Error) -> Void = { _ in }
    ) -> RunningPushService {
        var egress = EgressClient.Settings()
        egress.timeoutMilliseconds = 60_000
        egress.isAllowedPrivateAddress = { $0 == IPAddress("127.0.0.1") }
        let (node, gateway) = (node, gateway)
        let service = PushService(
            settings,
            readService: reading ?? gateway.reading,
            feed: feed,
            client: EgressClient(egress),
            leads: { Set(node.partitions().filter(\.isLeader).map(\.partition)) },
            isSingleNode: { true },
            featureLevel: { featureLevel ?? node.featureLevel },
            isInactive: gateway.isInactive,
            report: report,
            perform: { action, partition, done in
                gateway.run("push delivery") {
                    done((try? await gateway.perform(action, in: partition)) != nil)
                }
            }
        )
        return RunningPushService(service)
    }
}

/// A push service together with its running job.
package struct RunningPushService: Sendable {
    private let service: PushService
    private let runner = JobRunner { _, error in Issue.record(error) }

    init(_ service: PushService) {
        self.service = service
        runner.start([service.job])
    }

    package var requests: Int { service.requests }
    package var failures: Int { service.failures }

    package func stop() {
        runner.stop([service.job])
        service.stop()
    }
}
