import Platform

/// An HTTP header field. Control characters are removed when it is written, to prevent header
/// injection.
package struct HTTPHeader: Sendable, Equatable {
    package let name: String
    package let value: String

    package init(_ name: String, _ value: String) {
        self.name = name
        self.value = value
    }
}

/// An HTTP response. The server adds `Content-Length`, `Date`, `Connection`, `X-Request-ID` and
/// the common headers.
package struct HTTPResponse: Sendable {
    package var status: Int
    package var headers: [HTTPHeader]
    package var body: [UInt8]
    /// The producer of a streamed body, which replaces `body`.
    package let source: BodySource?
    /// Whether the body may be compressed. Set this to false if it contains a secret, which the
    /// compressed length could leak to an attacker who controls other content (BREACH).
    package var allowsCompression = true
    /// The account for the access log, for a handler that has no access to its `Responder`.
    package var account: String?
    /// The ID of the request, which the server sets when it logs the response.
    var requestID: RequestID?

    package init(status: Int, headers: [HTTPHeader] = [], body: [UInt8] = []) {
        precondition((200...599).contains(status), "the response status is outside 200 to 599")
        self.status = status
        self.headers = headers
        self.body = body
        source = nil
    }

    /// Creates a response with a streamed body.
    package init(status: Int = 200, headers: [HTTPHeader], source: BodySource) {
        precondition(
            status == 200 || status == 206,
            "a streamed response has a status other than 200 or 206"
        )
        self.status = status
        self.headers = headers
        body = []
        self.source = source
    }

    /// The length of the body in bytes, including bytes that have not been produced yet.
    package var bodyCount: Int { source?.count ?? body.count }

    /// Whether the body is streamed and its length is unknown.
    var isOpenEnded: Bool { source.map { $0.count == nil } ?? false }

    /// Creates a JSON response from an encoded body.
    package init(status: Int = 200, json body: [UInt8]) {
        self.init(status: status, headers: HTTPResponse.jsonHeaders, body: body)
    }

    /// Returns a plain-text 503 response with `Retry-After`.
    ///
    /// The body is not JSON because some clients treat any JSON error during token refresh as a
    /// logout and delete their keys.
    package static func retryLater(_ text: String, seconds: Int = 2) -> HTTPResponse {
        HTTPResponse(
            status: 503,
            headers: [
                HTTPHeader("Content-Type", "text/plain; charset=utf-8"),
                HTTPHeader("Retry-After", String(seconds)),
            ],
            body: Array(text.utf8)
        )
    }

    static let jsonHeaders = [HTTPHeader("Content-Type", "application/json")]

    /// 204, 205 and 304 have no body (RFC 9110 §6.4.1).
    var allowsBody: Bool { status != 204 && status != 205 && status != 304 }

    static func reason(of status: Int) -> StaticString {
        switch status {
        case 200: "OK"
        case 201: "Created"
        case 202: "Accepted"
        case 204: "No Content"
        case 206: "Partial Content"
        case 301: "Moved Permanently"
        case 302: "Found"
        case 303: "See Other"
        case 304: "Not Modified"
        case 307: "Temporary Redirect"
        case 308: "Permanent Redirect"
        case 400: "Bad Request"
        case 401: "Unauthorized"
        case 403: "Forbidden"
        case 404: "Not Found"
        case 405: "Method Not Allowed"
        case 408: "Request Timeout"
        case 409: "Conflict"
        case 410: "Gone"
        case 411: "Length Required"
        case 412: "Precondition Failed"
        case 413: "Content Too Large"
        case 414: "URI Too Long"
        case 415: "Unsupported Media Type"
        case 416: "Range Not Satisfiable"
        case 417: "Expectation Failed"
        case 429: "Too Many Requests"
        case 431: "Request Header Fields Too Large"
        case 500: "Internal Server Error"
        case 501: "Not Implemented"
        case 502: "Bad Gateway"
        case 503: "Service Unavailable"
        case 504: "Gateway Timeout"
        default: "Unknown"
        }
    }
}
