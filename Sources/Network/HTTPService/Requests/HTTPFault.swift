import Primitives

/// A reason for which the server rejects a request without a response from a handler.
package enum HTTPFault: Error, Sendable, Equatable {
    /// The request is not valid HTTP. The associated value describes the problem.
    case malformed(StaticText)
    /// The path or query is not percent-encoded UTF-8.
    case undecodablePath
    /// A header, a query item or a form field exceeds `CombiningMarks.runLimit`.
    case tooManyCombiningMarks
    case unknownPath
    case wrongMethod
    case requestLineTooLong
    case headersTooLarge
    case bodyTooLarge(bytesMax: Int)
    case tooSlow
    case unsupportedExpectation
    /// The memory budget for request bodies or responses is exhausted.
    case overloaded
    /// A handler released its `Responder` without responding, which is a server bug.
    case noResponse

    /// The HTTP status code. Framing errors also close the connection, because the start of the
    /// next request is unknown.
    package var status: Int {
        switch self {
        case .malformed, .undecodablePath, .tooManyCombiningMarks: 400
        case .unknownPath: 404
        case .wrongMethod: 405
        case .tooSlow: 408
        case .bodyTooLarge: 413
        case .requestLineTooLong: 414
        case .unsupportedExpectation: 417
        case .headersTooLarge: 431
        case .noResponse: 500
        case .overloaded: 503
        }
    }

    /// Whether a retry of the same request may succeed.
    var isTransient: Bool { self == .tooSlow || self == .overloaded || self == .noResponse }

    /// The standard Matrix error for this fault, as a JSON body.
    package var matrixErrorBody: [UInt8] {
        let (code, text): (String, String) =
            switch self {
            case .malformed(let detail): ("M_UNKNOWN", "Malformed HTTP request: \(detail)")
            case .undecodablePath:
                (
                    "M_INVALID_PARAM",
                    "The path is not percent-encoded UTF-8, or contains \(CombiningMarks.violation)"
                )
            case .tooManyCombiningMarks:
                ("M_INVALID_PARAM", "The request contains \(CombiningMarks.violation)")
            case .unknownPath: ("M_UNRECOGNIZED", "Unrecognized request")
            case .wrongMethod:
                ("M_UNRECOGNIZED", "This endpoint does not support the request method")
            case .requestLineTooLong: ("M_TOO_LARGE", "The request line is too long")
            case .headersTooLarge: ("M_TOO_LARGE", "The request headers are too large")
            case .bodyTooLarge(let bytesMax):
                ("M_TOO_LARGE", "The request body must not be larger than \(bytesMax) bytes")
            case .tooSlow: ("M_UNKNOWN", "Timed out while receiving the request")
            case .unsupportedExpectation:
                ("M_UNKNOWN", "Unsupported Expect header. Only 100-continue is supported.")
            case .overloaded: ("M_LIMIT_EXCEEDED", "The server is overloaded. Try again later.")
            case .noResponse: ("M_UNKNOWN", "Internal server error")
            }
        return Array("{\"errcode\":\"\(code)\",\"error\":\"\(text)\"}".utf8)
    }
}

/// A string that can only be created from a literal, so that request data cannot reach an error
/// message.
package struct StaticText: Sendable, Equatable, ExpressibleByStringLiteral,
    CustomStringConvertible
{
    package let description: String

    package init(stringLiteral value: StaticString) {
        description = value.description
    }
}
