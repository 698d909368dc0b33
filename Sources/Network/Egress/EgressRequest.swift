package import Primitives

/// An outbound HTTP request.
package struct EgressRequest: Sendable {
    /// The request method and, for POST and PUT, the body and its content type.
    package enum Method: Sendable {
        case get
        case post([UInt8], type: String)
        case put([UInt8], type: String)
    }

    package let url: NetworkURL
    package let method: Method
    package var headers: [(name: String, value: String)] = []
    /// Whether private addresses and plain HTTP are allowed. Set this only for a host that the
    /// administrator configured.
    package var allowsPrivateAddress = false
    /// Whether the administrator configured the host, so that a proxy may resolve its name.
    package var isHostConfigured = false
    /// Whether the connection stays open for later requests. If the server closes a reused
    /// connection without responding, the request is sent again, so it must be safe to repeat.
    package var reusesConnection = false
    /// Replaces the client's timeout for this request.
    package var timeoutMilliseconds: Int?
    /// Replaces the client's size limit for the response body.
    package var responseBytesMax: Int?
    /// Whether a body that exceeds the size limit is cut off at the limit, instead of failing.
    package var truncatesBody = false
    /// Receives the body of a 200 response in chunks, instead of buffering it. The request then
    /// continues as long as data arrives within each timeout interval.
    package var onBodyChunk: (@Sendable ([UInt8]) -> Void)?
    /// Called once the request has been sent. A failure before that has had no effect on the remote
    /// server.
    package var whenSent: (@Sendable () -> Void)?

    package init(_ method: Method, _ url: NetworkURL) {
        self.method = method
        self.url = url
    }
}

/// The response to an outbound request.
package struct EgressResponse: Hashable, Sendable {
    package let status: Int
    /// The first value of each header, by its name in lower case.
    let headers: [String: String]
    package let body: [UInt8]

    /// Returns the first value of a header. The name is not case-sensitive.
    package func header(_ name: String) -> String? { headers[name.lowercased()] }

    /// Whether the status shows that repeating the same request cannot succeed. That includes
    /// redirects, because the client does not follow them.
    package var isPermanentRefusal: Bool {
        (300..<500).contains(status)
            ? ![408, 425, 429].contains(status) : [501, 505].contains(status)
    }
}

/// An error of an outbound request.
package enum EgressFailure: Error, Hashable, Sendable {
    /// The host resolves to no permitted address.
    case notAllowed
    /// The host is not on the allowlist.
    case notListed(host: String)
    case unknownHost
    case unreachable(String)
    /// The response was not complete within the timeout.
    case timedOut
    /// The response exceeds the size limit.
    case tooLarge
    case cancelled
    case stopped
}

extension EgressFailure: CustomStringConvertible {
    package var description: String {
        switch self {
        case .notAllowed: "the host has no permitted address"
        case .notListed(let host): "the host \(host) is not in `outbound.allowed_hosts`"
        case .unknownHost: "the host name cannot be resolved"
        case .unreachable(let reason): reason
        case .timedOut: "the request timed out"
        case .tooLarge: "the response is too large"
        case .cancelled: "the request was cancelled"
        case .stopped: "the node is shutting down"
        }
    }
}
