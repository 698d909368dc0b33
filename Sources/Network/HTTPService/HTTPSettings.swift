package import Configuration
import Platform
package import Primitives

/// The limits and timeouts of the HTTP server. Limits are inclusive: a request exactly at a limit
/// is served.
package struct HTTPSettings: Sendable {
    /// The configurable limits on sizes, rates, connections and HTTP/2 streams.
    package var limits: Configuration.Limits
    /// The memory budget for all request bodies that are being received. Exceeding it causes status
    /// 503.
    package var bodyBytesInFlightMax = 512 * 1024 * 1024
    /// The request body budget of one IPv4 address or IPv6 /64. Loopback and trusted proxies are
    /// exempt.
    package var bodyBytesPerAddressMax: Int
    /// The memory budget for large responses that clients have not yet read. Further large
    /// responses are replaced by status 503.
    package var responseBytesInFlightMax = 256 * 1024 * 1024
    /// The response budget of one IPv4 address or IPv6 /64. Loopback and trusted proxies are
    /// exempt, and a single response may be larger.
    package var responseBytesPerAddressMax = 32 * 1024 * 1024

    /// The time allowed for a request head from its first byte, or for a TLS handshake. A late head
    /// causes status 408.
    package var headTimeoutMilliseconds: Int
    /// The time before the minimum rate of a request body applies.
    package var bodyGraceMilliseconds: Int
    /// The longest pause in a request body, regardless of its earlier rate.
    package var bodyStallMilliseconds = 20_000
    /// The time after which an idle keep-alive connection is closed.
    package var idleTimeoutMilliseconds: Int
    /// The time after which a client that reads nothing of its response is disconnected.
    package var writeStallMilliseconds = 30_000
    /// The minimum rate at which a client must read a large response after
    /// `writeStallMilliseconds`.
    package var responseBytesPerSecondMin = 4 * 1024
    /// The time for which a rejected client's remaining input is discarded, so that the client can
    /// read the error.
    package var lingerMilliseconds = 2_000
    package var lingerBytesMax = 4 * 1024 * 1024
    /// The time allowed for a response after the client has closed its sending side.
    package var halfClosedMilliseconds = 10_000

    /// The number of bytes to read ahead while an earlier request on the connection is in progress.
    package var pipelineBytesMax = 64 * 1024

    package var streamResetWindowMilliseconds = 10_000
    package var streamWindowBytes = 256 * 1024
    package var connectionWindowBytes = 1024 * 1024

    /// The peers whose `X-Forwarded-For` and `X-Forwarded-Proto` headers are trusted.
    package var trustedProxies: [IPNetwork]
    /// The headers added to every response, including errors. The default is the Matrix CORS
    /// headers.
    package var commonHeaders: [HTTPHeader] = HTTPSettings.matrixCrossOriginHeaders

    /// A host name in lower case, and the only routes that are served under that name.
    package var virtualHost: (name: String, router: Router<HTTPRoute>)?

    /// The number of event loop threads.
    package var eventLoops = max(2, ProcessResources.cores / 2)
    package var listenBacklog = 1024
    /// The resolution of all timeouts.
    package var tickMilliseconds = 250

    package init(_ configuration: Configuration = Configuration()) {
        limits = configuration.limits
        bodyBytesPerAddressMax = max(32 << 20, 4 * limits.bodyBytes)
        headTimeoutMilliseconds = limits.headSeconds * 1_000
        bodyGraceMilliseconds = limits.bodyGraceSeconds * 1_000
        idleTimeoutMilliseconds = limits.idleSeconds * 1_000
        trustedProxies = configuration.network.trustedProxies
        if configuration.server.publicBaseURL?.hasPrefix("https://") == true {
            commonHeaders.append(HTTPHeader("Strict-Transport-Security", "max-age=31536000"))
        }
    }

    /// The CORS headers that the Client-Server API requires ("Web Browser Clients"), and one that
    /// lets web clients read the request ID.
    package static let matrixCrossOriginHeaders: [HTTPHeader] = [
        HTTPHeader("Access-Control-Allow-Origin", "*"),
        HTTPHeader("Access-Control-Allow-Methods", "GET, POST, PUT, DELETE, OPTIONS"),
        HTTPHeader(
            "Access-Control-Allow-Headers",
            "X-Requested-With, Content-Type, Authorization, Date"
        ),
        HTTPHeader("Access-Control-Expose-Headers", "X-Request-ID"),
    ]
}

/// One address to listen on.
package struct HTTPListener: Sendable {
    package var host: String
    /// The port, or 0 to let the system choose one. `HTTPServer.start` returns the bound port.
    package var port: Int
    package var isTLS: Bool

    package init(host: String, port: Int, isTLS: Bool = false) {
        self.host = host
        self.port = port
        self.isTLS = isTLS
    }
}
