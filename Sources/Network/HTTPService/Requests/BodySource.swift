/// A producer for a streamed response body, of which only a small part is in memory at a time.
package struct BodySource: Sendable {
    /// A callback that receives the next chunk, from any thread. Nil reports a failure and aborts
    /// the response.
    package typealias ChunkHandler = @Sendable ([UInt8]?) -> Void

    /// The length of the body in bytes, or nil if it is unknown.
    ///
    /// An empty chunk ends a body of unknown length, and also its HTTP/1 connection. The format of
    /// such a body must allow the client to detect truncation.
    package let count: Int?
    /// The bytes that the response occupies while the client does not read: the current chunk and
    /// the prefetched one.
    let bufferedBytes: Int
    /// Requests the next chunk. It is called again only after the previous chunk was consumed, and
    /// must not block.
    package private(set) var next: @Sendable (@escaping ChunkHandler) -> Void

    /// - Parameter chunkBytes: The size of the largest chunk, for the response memory budget.
    package init(
        count: Int?,
        chunkBytes: Int,
        next: @escaping @Sendable (@escaping ChunkHandler) -> Void
    ) {
        precondition(count ?? 0 >= 0, "the length of a body is negative")
        self.count = count
        bufferedBytes = min(count ?? .max, 2 * chunkBytes)
        self.next = next
    }

    /// Returns the same body, which keeps `resource` alive until the response ends.
    package func retaining(_ resource: some Sendable) -> BodySource {
        var source = self
        source.next = { [next] handler in withExtendedLifetime(resource) { next(handler) } }
        return source
    }
}

/// A buffer that prefetches the next chunk of a streamed response while the connection writes the
/// current one. It is confined to the connection's event loop.
final class ResponseChunks {
    private let source: BodySource
    private let exchange: Exchange
    private let onReady: () -> Void
    private var ready: [UInt8]?
    private var isRequested = false
    /// The number of bytes that the source has not yet produced.
    private var remainingBytes: Int
    private(set) var isBroken = false

    /// Requests the first chunk.
    ///
    /// - Parameter onReady: Called when a chunk is available or the source has failed.
    init(_ source: BodySource, of exchange: Exchange, onReady: @escaping () -> Void) {
        self.source = source
        self.exchange = exchange
        self.onReady = onReady
        remainingBytes = source.count ?? .max
        exchange.onChunk = { [weak self] in self?.receive($0) }
        requestNext()
    }

    /// Whether all chunks have been consumed.
    var isComplete: Bool { remainingBytes == 0 && ready == nil }

    /// Returns the next chunk if it is available.
    func take() -> [UInt8]? {
        guard let chunk = ready else { return nil }
        ready = nil
        requestNext()
        return chunk
    }

    private func requestNext() {
        guard !isRequested, ready == nil, remainingBytes > 0 else { return }
        isRequested = true
        source.next { [exchange] chunk in
            exchange.mailbox.post(.init(exchange: exchange, content: .chunk(chunk)))
        }
    }

    private func receive(_ chunk: [UInt8]?) {
        isRequested = false
        if let chunk, !chunk.isEmpty, chunk.count <= remainingBytes {
            remainingBytes -= chunk.count
            ready = chunk
        } else if chunk == [], source.count == nil {
            (remainingBytes, ready) = (0, [])
        } else {
            isBroken = true
        }
        onReady()
    }
}
