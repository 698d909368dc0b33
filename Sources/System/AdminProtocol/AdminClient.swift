package import MatrixModel

/// A blocking client for the admin socket. Each call opens a connection, sends one request, reports
/// progress and returns the result.
package struct AdminClient: Sendable {
    /// The size of the largest request that a node reads.
    package static let requestBytesMax = 16 << 20

    package let socketPath: String
    /// The longest silence of the node before a call fails, or nil to wait without a limit.
    private let timeoutSeconds: Int?

    package init(socketPath: String, timeoutSeconds: Int? = nil) {
        (self.socketPath, self.timeoutSeconds) = (socketPath, timeoutSeconds)
    }

    /// The reason why a call returned no result.
    package enum Problem: Error, Sendable {
        /// No process listens at the path because the daemon is not running, or the socket belongs
        /// to another user.
        case unreachable(SocketError)
        /// The connection closed before the response arrived, so the outcome of the command is
        /// unknown.
        case interrupted(String)
        case refused(AdminFailure)
    }

    /// Sends a request and blocks until the response arrives. A command such as `log.verify` can
    /// take hours.
    package func call(
        _ request: AdminRequest,
        progress: (JSONValue) -> Void = { _ in }
    ) throws(Problem) -> JSONValue {
        let message = request.line
        guard message.utf8.count <= Self.requestBytesMax else {
            let text =
                "The request has more than \(Self.requestBytesMax >> 20) MiB. Nothing was sent."
            throw .refused(.badArgument(text))
        }
        let socket: UnixSocket
        do throws(SocketError) {
            socket = try UnixSocket.connect(to: socketPath)
        } catch {
            throw .unreachable(error)
        }
        if let timeoutSeconds { socket.setTimeout(seconds: timeoutSeconds) }
        do throws(SocketError) {
            try socket.send(message, passing: request.passedFile)
        } catch {
            throw .interrupted(error.description)
        }
        // A response has no size limit. Otherwise users could make a list unreadable by filling it.
        var lines = LineReader(socket, lineBytesMax: .max)
        while true {
            let line: [UInt8]?
            do throws(SocketError) {
                line = try lines.next()
            } catch {
                throw .interrupted(error.description)
            }
            guard let line else { throw .interrupted("the node closed the connection") }
            switch try? AdminReply(line: line) {
            case .progress(let value): progress(value)
            case .result(let value): return value
            case .failure(let failure): throw .refused(failure)
            case nil: throw .interrupted("the node sent a malformed response")
            }
        }
    }
}
