package import MatrixModel

extension MatrixError {
    static let missingToken = MatrixError(.missingToken, "Missing access token")

    /// More work than the server takes on at once.
    package static let overloaded = MatrixError(
        .limitExceeded,
        "The server is overloaded. Try again later.",
        status: 503,
        fields: [JSONValue.Member("retry_after_ms", 1_000)]
    )

    package static let internalError = MatrixError(.unknown, "Internal server error", status: 500)

    /// Nothing was done, or it is not known: the client may try again.
    package static func unavailable(_ why: String) -> MatrixError {
        MatrixError(
            .unknown,
            why.isEmpty ? "The server is not ready. Try again later." : why,
            status: 503
        )
    }

    /// Whoever was logged out elsewhere would be let in.
    package static let outOfTouch = unavailable(
        "This server node cannot reach the rest of the cluster to verify your session. Try again later."
    )

    package static let wrongPassword = MatrixError.forbidden("Invalid username or password")

    /// The device is still logged in, with its keys.
    package static let locked = MatrixError(
        .userLocked,
        "This account is locked. Contact your server administrator.",
        fields: [JSONValue.Member("soft_logout", true)]
    )

    /// Never 401: the client stays logged in, with its keys, and goes on where it may.
    package static let notFromHere = MatrixError.forbidden(
        "Access is not allowed from this network. Connect to your organisation's network or VPN, or contact your server administrator."
    )

    package static let guestsRefused = MatrixError(
        .guestAccessForbidden,
        "This server does not support guest accounts"
    )

    /// What `Retry-After` says, in seconds; nil where the header does not belong.
    package var retryAfterSeconds: Int64? {
        guard status == 429 || status == 503 else { return nil }
        guard let wait = fields.first(where: { $0.key == "retry_after_ms" })?.value.integer else {
            return 1
        }
        return max(1, (wait + 999) / 1_000)
    }
}

/// An error of a service that provides its own response for the client.
package protocol RequestRefusal: Error {
    var refusal: MatrixError { get }
}
