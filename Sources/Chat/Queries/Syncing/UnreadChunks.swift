package import Primitives
package import Sync

/// The unread counts of a room, divided into chunks of the timeline. A redaction requires a recount
/// of only one chunk.
package struct UnreadChunks: Sendable {
    /// The counts of a run of consecutive events.
    package struct UnreadChunk: Sendable {
        package var first: StreamPosition
        package let last: StreamPosition
        package var rows = 1
        package var counts = UnreadCounts()

        /// Creates a chunk with one event.
        package init(_ position: StreamPosition) {
            first = position
            last = position
        }

        private init(_ older: UnreadChunk, _ newer: UnreadChunk) {
            first = older.first
            last = newer.last
            rows = older.rows + newer.rows
            counts = older.counts
            counts.add(newer.counts)
        }

        /// - Parameter newer: The chunk that follows this one.
        func joined(with newer: UnreadChunk) -> UnreadChunk { UnreadChunk(self, newer) }
    }

    /// The number of events per chunk while there are few chunks.
    package static var initialChunkRows: Int { 32 }
    private static var chunksMax: Int { 64 }

    private var chunks: [UnreadChunk] = []
    private var rowsMax = Self.initialChunkRows

    package init() {}

    package var counts: UnreadCounts {
        guard var sum = chunks.last?.counts else { return UnreadCounts() }
        for chunk in chunks.dropLast() { sum.add(chunk.counts) }
        return sum
    }

    /// Appends later chunks, which are given newest first.
    package mutating func add(_ newest: [UnreadChunk]) {
        for chunk in newest.reversed() { join(chunk) }
        while chunks.count > Self.chunksMax {
            rowsMax *= 2
            let narrow = chunks
            chunks.removeAll(keepingCapacity: true)
            for chunk in narrow { join(chunk) }
        }
    }

    private mutating func join(_ chunk: UnreadChunk) {
        if let last = chunks.last, last.rows + chunk.rows <= rowsMax {
            chunks[chunks.count - 1] = last.joined(with: chunk)
        } else {
            chunks.append(chunk)
        }
    }

    /// Clears the counts of threads that have been read. A thread is identified by `main` or by its
    /// root.
    mutating func clear(_ threads: Set<ByteString>) {
        guard !threads.isEmpty else { return }
        for index in chunks.indices { chunks[index].counts.clear(threads) }
    }

    /// Adds the result of `count` to each chunk from `start` onwards.
    mutating func add(
        from start: StreamPosition,
        _ count: (_ from: StreamPosition, _ to: StreamPosition) throws -> UnreadCounts
    ) rethrows {
        for index in chunks.indices where chunks[index].last >= start {
            let chunk = chunks[index]
            chunks[index].counts.add(try count(max(chunk.first, start), chunk.last.next))
        }
    }

    /// Recounts the chunks that contain any of `positions`.
    package mutating func recount(
        _ positions: [StreamPosition],
        _ count: (_ from: StreamPosition, _ to: StreamPosition) throws -> UnreadCounts
    ) rethrows {
        guard !positions.isEmpty else { return }
        for index in chunks.indices {
            let chunk = chunks[index]
            guard positions.contains(where: { $0 >= chunk.first && $0 <= chunk.last }) else {
                continue
            }
            chunks[index].counts = try count(chunk.first, chunk.last.next)
        }
    }
}
