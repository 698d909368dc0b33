package import ClusterService
package import Configuration
package import GatewayCore
package import HTTPService
import Homeserver
package import Observability
import Platform
import Primitives

/// The routes `/livez`, `/readyz` (also `/health`) and `/metrics`.
package struct Probes: Sendable {
    /// Collecting the metrics takes too long for an event loop.
    private static let scrapes = WorkerPool(name: "metrics", threads: 1, waitingMax: 64)

    let health: Health
    let metrics: Metrics
    let audience: Configuration.MetricsAudience

    package init(health: Health, metrics: Metrics, audience: Configuration.MetricsAudience) {
        self.health = health
        self.metrics = metrics
        self.audience = audience
    }

    /// Returns the routes of `metrics.listen`, to which `metrics.serve` does not apply.
    package func monitoringRouter(behind gateway: Gateway? = nil) -> Router<HTTPRoute> {
        var router = Router<HTTPRoute>()
        Probes(health: health, metrics: metrics, audience: .everyone)
            .addRoutes(to: &router, behind: gateway)
        return router
    }

    /// Adds the routes.
    ///
    /// - Parameter gateway: Nil while the log is replayed and the IP rules are not yet known.
    package func addRoutes(to router: inout Router<HTTPRoute>, behind gateway: Gateway? = nil) {
        let (health, metrics, audience) = (self.health, self.metrics, self.audience)
        router.add(
            .get,
            "/livez",
            for: .discover,
            HTTPRoute { _, responder in
                responder.respond(HTTPResponse(json: Array(#"{"live":true}"#.utf8)))
            }
        )
        for path in ["/readyz", "/health"] {
            router.add(
                .get,
                path,
                for: .discover,
                HTTPRoute { _, responder in responder.respond(health.httpResponse) }
            )
        }
        router.add(
            .get,
            "/metrics",
            for: .discover,
            HTTPRoute { request, responder in
                let isOpen =
                    switch audience {
                    case .off: false
                    case .loopback: request.remoteAddress.isLoopback
                    case .everyone: true
                    }
                guard isOpen else {
                    responder.respond(
                        HTTPResponse(status: 404, json: HTTPFault.unknownPath.matrixErrorBody)
                    )
                    return
                }
                if let gateway, !gateway.admits(request.remoteAddress, as: nil, at: .metrics) {
                    return gateway.rejectBlockedAddress(request.remoteAddress, responder)
                }
                let isQueued = Self.scrapes.submit {
                    let text = WorkOrigin.current.withValue(.periodic) { metrics.prometheusText() }
                    var response = HTTPResponse(status: 200, body: Array(text.utf8))
                    response.headers.append(HTTPHeader("Content-Type", Metrics.contentType))
                    responder.respond(response)
                }
                if !isQueued { responder.respond(.retryLater("Too many requests for metrics")) }
            }
        )
    }
}
