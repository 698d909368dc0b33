package import Primitives

/// The limits and timeouts of the HTTP server. Limits are inclusive: a request exactly at a limit
/// is served.
package struct HTTPSettings: Sendable {
    /// The maximum length of the request line, without CRLF, or of the HTTP/2 `:path`. Exceeding it
    /// causes status 414.
    package var requestLineBytesMax = 16 * 1024
    /// The maximum size of all field lines, including CRLF. Exceeding it causes status 431.
    package var headerBytesMax = 32 * 1024
    /// The maximum number of header fields. Exceeding it causes status 431.
    package var headerCountMax = 100
    /// The maximum body size for routes without their own limit. Exceeding it causes status 413.
    package var bodyBytesMax = 1024 * 1024
    /// The memory budget for all request bodies that are being received. Exceeding it causes status
    /// 503.
    package var bodyBytesInFlightMax = 512 * 1024 * 1024
    /// The request body budget of one IPv4 address or IPv6 /64. Loopback and trusted proxies are
    /// exempt.
    package var bodyBytesPerAddressMax = 32 * 1024 * 1024
    /// The memory budget for large responses that clients have not yet read. Further large
    /// responses are replaced by status 503.
    package var responseBytesInFlightMax = 256 * 1024 * 1024
    /// The response budget of one IPv4 address or IPv6 /64. Loopback and trusted proxies are
    /// exempt, and a single response may be larger.
    package var responseBytesPerAddressMax = 32 * 1024 * 1024

    /// The time allowed for a request head from its first byte, or for a TLS handshake. A late head
    /// causes status 408.
    package var headTimeoutMilliseconds = 10_000
    /// The minimum rate of a request body after the grace period. A slower body causes status 408.
    package var bodyBytesPerSecondMin = 1024
    package var bodyGraceMilliseconds = 5_000
    /// The longest pause in a request body, regardless of its earlier rate.
    package var bodyStallMilliseconds = 20_000
    /// The time after which an idle keep-alive connection is closed.
    package var idleTimeoutMilliseconds = 75_000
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

    /// The connection limit of one IPv4 address or IPv6 /64. Further connections are closed
    /// immediately.
    package var connectionsPerAddressMax = 200
    /// The connection limit of loopback addresses and trusted proxies, which carry many clients.
    package var connectionsPerTrustedAddressMax = 20_000
    /// The total connection limit. It is capped at three quarters of the process's file descriptor
    /// limit.
    package var connectionsMax = 50_000
    /// The number of bytes to read ahead while an earlier request on the connection is in progress.
    package var pipelineBytesMax = 64 * 1024

    /// The maximum number of concurrent streams on one HTTP/2 connection.
    package var streamsMax = 100
    /// The maximum number of stream resets within `streamResetWindowMilliseconds`. Exceeding it
    /// closes the connection with GOAWAY.
    package var streamResetsMax = 200
    package var streamResetWindowMilliseconds = 10_000
    package var streamWindowBytes = 256 * 1024
    package var connectionWindowBytes = 1024 * 1024

    /// The peers whose `X-Forwarded-For` and `X-Forwarded-Proto` headers are trusted.
    package var trustedProxies: [IPNetwork] = []
    /// The headers added to every response, including errors. The default is the Matrix CORS
    /// headers.
    package var commonHeaders: [HTTPHeader] = HTTPSettings.matrixCrossOriginHeaders

    /// The number of event loop threads.
    package var eventLoops = 2
    package var listenBacklog = 1024
    /// The resolution of all timeouts.
    package var tickMilliseconds = 250

    package init() {}

    /// The CORS headers that the Client-Server API requires ("Web Browser Clients").
    package static let matrixCrossOriginHeaders: [HTTPHeader] = [
        HTTPHeader("Access-Control-Allow-Origin", "*"),
        HTTPHeader("Access-Control-Allow-Methods", "GET, POST, PUT, DELETE, OPTIONS"),
        HTTPHeader(
            "Access-Control-Allow-Headers",
            "X-Requested-With, Content-Type, Authorization, Date"
        ),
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
