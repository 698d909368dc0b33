import Primitives

/// Why the server itself refuses a request, before or instead of any handler.
package enum HTTPFault: Error, Sendable, Equatable {
    /// The bytes are no HTTP that this server accepts; what is wrong with them.
    case malformed(StaticText)
    /// The path or the query is no percent-encoded UTF-8.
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
    /// The server holds as many request bodies as it may.
    case overloaded
    /// A handler dropped its `Responder` without an answer: a bug of ours.
    case unanswered

    /// Shape faults end the connection: what follows cannot be trusted to be a request.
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
        case .unanswered: 500
        case .overloaded: 503
        }
    }

    /// Whether the same request may be taken the next time.
    var mayPass: Bool { self == .tooSlow || self == .overloaded || self == .unanswered }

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
            case .unanswered: ("M_UNKNOWN", "Internal server error")
            }
        return Array("{\"errcode\":\"\(code)\",\"error\":\"\(text)\"}".utf8)
    }
}

/// A detail that the source spells out, so that no byte of a request can reach an error text.
package struct StaticText: Sendable, Equatable, ExpressibleByStringLiteral,
    CustomStringConvertible
{
    package let description: String

    package init(stringLiteral value: StaticString) {
        description = value.description
    }
}
