package import Primitives
package import Sync

/// What was counted of a room, in pieces of its timeline: when something is taken back, one of them is counted
/// again, not all.
package struct UnreadPieces: Sendable {
    /// Events that lie side by side.
    package struct Piece: Sendable {
        package var first: StreamPosition
        package let last: StreamPosition
        package var rows = 1
        package var counts = UnreadCounts()

        /// One event.
        package init(_ position: StreamPosition) {
            first = position
            last = position
        }

        private init(_ older: Piece, _ newer: Piece) {
            first = older.first
            last = newer.last
            rows = older.rows + newer.rows
            counts = older.counts
            counts.add(newer.counts)
        }

        /// - Parameter newer: What follows this piece.
        func joined(with newer: Piece) -> Piece { Piece(self, newer) }
    }

    /// Events of a piece, as long as there are few of them.
    package static var rowsAtFirst: Int { 32 }
    private static var piecesMax: Int { 64 }

    private var pieces: [Piece] = []
    private var rowsMax = Self.rowsAtFirst

    package init() {}

    package var counts: UnreadCounts {
        guard var sum = pieces.last?.counts else { return UnreadCounts() }
        for piece in pieces.dropLast() { sum.add(piece.counts) }
        return sum
    }

    /// Adds what follows, newest first.
    package mutating func add(_ newest: [Piece]) {
        for piece in newest.reversed() { join(piece) }
        while pieces.count > Self.piecesMax {
            rowsMax *= 2
            let narrow = pieces
            pieces.removeAll(keepingCapacity: true)
            for piece in narrow { join(piece) }
        }
    }

    private mutating func join(_ piece: Piece) {
        if let last = pieces.last, last.rows + piece.rows <= rowsMax {
            pieces[pieces.count - 1] = last.joined(with: piece)
        } else {
            pieces.append(piece)
        }
    }

    /// Takes back what was counted in threads that are read by now, `main` or their roots.
    mutating func clear(_ threads: Set<ByteString>) {
        guard !threads.isEmpty else { return }
        for place in pieces.indices { pieces[place].counts.clear(threads) }
    }

    /// Adds to each piece from a position on.
    mutating func add(
        from start: StreamPosition,
        _ count: (_ from: StreamPosition, _ to: StreamPosition) throws -> UnreadCounts
    ) rethrows {
        for place in pieces.indices where pieces[place].last >= start {
            let piece = pieces[place]
            pieces[place].counts.add(try count(max(piece.first, start), piece.last.next))
        }
    }

    /// Counts the pieces that hold any of these positions anew.
    package mutating func renew(
        _ positions: [StreamPosition],
        _ count: (_ from: StreamPosition, _ to: StreamPosition) throws -> UnreadCounts
    ) rethrows {
        guard !positions.isEmpty else { return }
        for place in pieces.indices {
            let piece = pieces[place]
            guard positions.contains(where: { $0 >= piece.first && $0 <= piece.last }) else {
                continue
            }
            pieces[place].counts = try count(piece.first, piece.last.next)
        }
    }
}
