package import HTTPService
package import MatrixModel

extension Call {
    /// The memory that the incomplete bodies of one user may occupy on a node.
    private static let incompleteBytesMax: UInt64 = 32 << 20

    /// Reads a body that is declared as `afterAdmission`, and returns the request with that body.
    ///
    /// - Parameter bytesMax: A limit below that of the endpoint. An anonymous caller needs one.
    /// - Throws: `M_TOO_LARGE`, or `M_LIMIT_EXCEEDED` if the user sends too many large bodies.
    package func receivingBody(upTo bytesMax: Int = .max) async throws -> HTTPRequest {
        var complete = request
        let (user, held) = (actingUser, gateway.incompleteBodies)
        defer { if let user { held.release(UInt64(complete.body.count), of: user) } }
        while let bytes = try await request.incoming?.next() {
            guard complete.body.count + bytes.count <= bytesMax else {
                throw MatrixError.requestTooLarge(bytesMax: bytesMax)
            }
            if let user, !held.reserve(UInt64(bytes.count), for: user, of: Self.incompleteBytesMax)
            {
                throw MatrixError(.limitExceeded, "Send fewer large requests at the same time.")
            }
            complete.body += bytes
        }
        // The caller may have lost access while the body was arriving.
        if !complete.body.isEmpty { try await reconfirm() }
        return complete
    }
}

extension MatrixError {
    /// Returns the error for a request body that exceeds its limit.
    package static func requestTooLarge(bytesMax: Int) -> MatrixError {
        .tooLarge("The request must not be larger than \(bytesMax) bytes.")
    }
}
