import NIOCore
package import Platform

/// A handle with which a handler sends one response, from any thread.
///
/// Further responses, and responses to a disconnected client, are discarded. Releasing a responder
/// without responding sends status 500, so that a forgotten request cannot block its connection.
package final class Responder: Sendable {
    private let exchange: Exchange

    init(_ exchange: Exchange) {
        self.exchange = exchange
    }

    deinit {
        guard exchange.claim() else { return }
        if exchange.mailbox.eventLoop.inEventLoop {
            exchange.deliverFault()
        } else {
            exchange.mailbox.post(.init(exchange: exchange, content: .noResponse))
        }
    }

    /// Sends the response. A large body is compressed on the calling thread. Responses from other
    /// threads share one wake-up of the event loop.
    package func respond(_ response: HTTPResponse) {
        guard exchange.claim() else { return }
        trace.enter(.response)
        let isOnLoop = exchange.mailbox.eventLoop.inEventLoop
        let response = response.compressed(for: exchange, isOnLoop: isOnLoop)
        if isOnLoop {
            exchange.deliver(response)
        } else {
            exchange.mailbox.post(.init(exchange: exchange, content: .response(response)))
        }
    }

    /// The ID of the request and the stopwatch for its stages.
    package var trace: RequestTrace { exchange.trace }

    /// Records the authenticated account for the access log.
    package func setAccount(_ account: String) { exchange.setAccount(account) }

    /// The place of the request's connection in the connection limits.
    package var connectionSlot: ConnectionSlot? { exchange.slot }

    /// Whether the client has disconnected or closed its sending side. A response is still sent if
    /// possible.
    package var isClosed: Bool { exchange.isClosed }

    /// Calls `body` once if the client disconnects before the response, or immediately if it
    /// already has. `body` runs on an event loop or the calling thread and must not block.
    package func onClose(_ body: @escaping @Sendable () -> Void) {
        exchange.setOnClose(body)
    }

    /// Calls `body` once on the event loop if there is no response after the given time.
    ///
    /// A later call replaces an earlier one. The deadline uses the timer wheel, so it has the
    /// resolution of one tick and never fires early.
    package func onDeadline(afterMilliseconds: Int, _ body: @escaping @Sendable () -> Void) {
        exchange.setDeadline(milliseconds: afterMilliseconds, body)
    }
}
