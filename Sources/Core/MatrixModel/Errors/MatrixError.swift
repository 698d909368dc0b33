/// A Matrix error response: a code, an HTTP status, a message and any additional fields, such as
/// `soft_logout` or `retry_after_ms`.
///
/// The client sees the message, so it must not contain paths, addresses or other users' data.
package struct MatrixError: Error, Hashable, Sendable {
    package var code: MatrixErrorCode
    package var status: Int
    package var message: String
    package var fields: [JSONValue.Member]
    /// Whether the response only requests interactive authentication. Its body then has no
    /// `errcode` and no `error`, because clients show those as a failed attempt.
    package var isChallenge = false

    package init(
        _ code: MatrixErrorCode,
        _ message: String,
        status: Int? = nil,
        fields: [JSONValue.Member] = []
    ) {
        self.code = code
        self.status = status ?? code.status
        self.message = message
        self.fields = fields
    }

    /// Writes the response body: `errcode`, `error` and the additional fields.
    package func write(into writer: inout JSONWriter) {
        writer.beginObject()
        if !isChallenge {
            writer.member("errcode", code.rawValue)
            writer.member("error", message)
        }
        for field in fields {
            writer.key(field.key)
            field.value.write(into: &writer)
        }
        writer.endObject()
    }

    package var body: [UInt8] {
        var writer = JSONWriter()
        write(into: &writer)
        return writer.finish()
    }
}

extension MatrixError {
    /// The node is cut off from the partition that must store a write. An earlier attempt of the
    /// write may have taken effect.
    package static let unreachable = MatrixError(
        .unknown,
        "This server node cannot reach the region that stores this data. Try again later.",
        status: 503,
        fields: [JSONValue.Member("retry_after_ms", 5_000)]
    )

    package static func forbidden(_ message: String) -> MatrixError {
        MatrixError(.forbidden, message)
    }

    package static func notFound(_ message: String = "Not found") -> MatrixError {
        MatrixError(.notFound, message)
    }

    package static func badJSON(_ message: String) -> MatrixError {
        MatrixError(.badJSON, message)
    }

    package static func missingParam(_ name: String) -> MatrixError {
        MatrixError(.missingParam, "Missing parameter: \(name)")
    }

    package static func invalidParam(_ message: String) -> MatrixError {
        MatrixError(.invalidParam, message)
    }

    package static func tooLarge(_ message: String) -> MatrixError {
        MatrixError(.tooLarge, message)
    }

    /// Returns the error for exceeding a per-user quota.
    package static func limitReached(_ message: String) -> MatrixError {
        MatrixError(
            .userLimitExceeded,
            message,
            fields: [JSONValue.Member("info_uri", "about:blank")]
        )
    }

    /// Returns the error for an invalid access token.
    ///
    /// - Parameter softLogout: Whether the client may keep its data and log in again.
    package static func unknownToken(softLogout: Bool = false) -> MatrixError {
        MatrixError(
            .unknownToken,
            softLogout
                ? "The access token has expired. Refresh the token or log in again."
                : "Unknown access token",
            fields: softLogout ? [JSONValue.Member("soft_logout", true)] : []
        )
    }

    /// The requested data is corrupt until an administrator repairs it. An immediate retry will not
    /// help.
    package static let outOfService = MatrixError(
        .unknown,
        "The data for this request is unavailable until it is repaired. Contact your server administrator.",
        status: 503,
        fields: [JSONValue.Member("retry_after_ms", 60_000)]
    )

    package static let internalError = MatrixError(.unknown, "Internal server error", status: 500)

    /// Returns a 503 error for a request that had no effect or whose outcome is unknown. The client
    /// may retry.
    package static func unavailable(_ reason: String) -> MatrixError {
        MatrixError(
            .unknown,
            reason.isEmpty ? "The server is not ready. Try again later." : reason,
            status: 503
        )
    }

    package static func limitExceeded(retryAfterMilliseconds: Int64) -> MatrixError {
        MatrixError(
            .limitExceeded,
            "Too many requests",
            fields: [JSONValue.Member("retry_after_ms", .integer(retryAfterMilliseconds))]
        )
    }

    /// Maps invalid JSON to `M_NOT_JSON`, and valid JSON that Matrix forbids to `M_BAD_JSON`.
    package init(_ error: JSONError) {
        let message = "Invalid JSON: \(error.description)"
        switch error {
        case .tooLarge: self.init(.tooLarge, message)
        case .tooDeep, .tooManyValues, .duplicateKey, .notCanonical, .notAnObject, .loneSurrogate,
            .tooManyCombiningMarks:
            self.init(.badJSON, message)
        case .truncated, .unexpectedByte, .invalidUTF8, .controlCharacter, .invalidEscape,
            .invalidNumber, .trailingBytes:
            self.init(.notJSON, message)
        }
    }
}
