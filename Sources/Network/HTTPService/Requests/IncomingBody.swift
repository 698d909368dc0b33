import Platform
import Synchronization

/// A request body that is streamed to its handler (`HTTPRoute.streamsBody`).
///
/// Unread bytes apply backpressure to the client, so the buffer never grows much beyond `bytesMax`.
package final class IncomingBody: Sendable {
    /// An error that ends the body early because the client disconnected, was rejected, or has
    /// already received a response.
    package struct Aborted: Error {}

    /// The buffer limit for one body, excluding the connection's most recent read.
    package static let bytesMax = 256 * 1024

    private enum Next: Sendable {
        case bytes([UInt8])
        case end
        case aborted
    }

    private struct State {
        var bytes: [UInt8] = []
        var isComplete = false
        var isAborted = false
        var reader: CheckedContinuation<Next, Never>?

        mutating func take() -> Next? {
            if isAborted { return .aborted }
            guard bytes.isEmpty else {
                var taken: [UInt8] = []
                swap(&taken, &bytes)
                return .bytes(taken)
            }
            return isComplete ? .end : nil
        }
    }

    private let state = Mutex(State())
    private let onSpaceAvailable: @Sendable () -> Void

    /// Creates an empty body.
    ///
    /// - Parameter onSpaceAvailable: Called from any thread when a full buffer has been drained.
    init(onSpaceAvailable: @escaping @Sendable () -> Void) {
        self.onSpaceAvailable = onSpaceAvailable
    }

    convenience init(of exchange: Exchange) {
        self.init {
            exchange.mailbox.post(.init(exchange: exchange, content: .bodyHasRoom))
        }
    }

    /// Returns all buffered bytes, waiting if there are none, or nil at the end of the body. Only
    /// one caller may wait at a time.
    package func next() async throws(Aborted) -> [UInt8]? {
        let trace = RequestTrace.beginSpan(.wait)
        defer { trace?.endSpan() }
        let next: Next = await withCheckedContinuation { reader in
            let ready = state.withLock { state -> Next? in
                if let ready = state.take() { return ready }
                precondition(state.reader == nil, "the request body already has a reader")
                state.reader = reader
                return nil
            }
            if let ready { reader.resume(returning: ready) }
        }
        switch next {
        case .bytes(let bytes):
            if bytes.count >= Self.bytesMax { onSpaceAvailable() }
            return bytes
        case .end: return nil
        case .aborted: throw Aborted()
        }
    }

    // MARK: Event loop only

    package var isFull: Bool { state.withLock { $0.bytes.count >= Self.bytesMax } }

    func add(_ bytes: [UInt8], isLast: Bool) {
        change { state in
            if state.bytes.isEmpty { state.bytes = bytes } else { state.bytes += bytes }
            state.isComplete = isLast
        }
    }

    func abort() {
        change { state in
            guard !state.isComplete else { return }
            state.isAborted = true
            state.bytes = []
        }
    }

    private func change(_ body: (inout State) -> Void) {
        let waiting = state.withLock { state -> (CheckedContinuation<Next, Never>, Next)? in
            body(&state)
            guard let reader = state.reader, let next = state.take() else { return nil }
            state.reader = nil
            return (reader, next)
        }
        if let (reader, next) = waiting { reader.resume(returning: next) }
    }
}
