/// The body of an answer that is made while it is sent: neither all of it nor much of it is ever in memory.
package struct BodySource: Sendable {
    /// Takes the next bytes, from any thread; nil where there are none to be had, which cuts the answer off.
    package typealias Take = @Sendable ([UInt8]?) -> Void

    /// Bytes of the whole body. Nil where nobody knows yet: an empty piece ends it, and over HTTP/1 its connection.
    /// Such a body must say itself whether it is whole.
    package let count: Int?
    /// Has the next piece made: called again only once that was taken. Must not block.
    package let next: @Sendable (@escaping Take) -> Void

    package init(count: Int?, next: @escaping @Sendable (@escaping Take) -> Void) {
        precondition(count ?? 0 >= 0, "a body has a length")
        self.count = count
        self.next = next
    }
}

/// The pieces of one such answer, as its connection takes them: one is made while another is written.
/// Confined to the connection's loop.
final class AnswerPieces {
    private let source: BodySource
    private let exchange: Exchange
    private let goOn: () -> Void
    private var ready: [UInt8]?
    private var isAsked = false
    /// Bytes that have not come yet.
    private var left: Int
    private(set) var isBroken = false

    /// - Parameter goOn: called when there is a piece again, or will never be.
    init(_ source: BodySource, of exchange: Exchange, goOn: @escaping () -> Void) {
        self.source = source
        self.exchange = exchange
        self.goOn = goOn
        left = source.count ?? .max
        exchange.onPiece = { [weak self] in self?.came($0) }
        ask()
    }

    /// Whether all of it was taken.
    var isWhole: Bool { left == 0 && ready == nil }

    /// The next piece, if it is there.
    func take() -> [UInt8]? {
        guard let piece = ready else { return nil }
        ready = nil
        ask()
        return piece
    }

    private func ask() {
        guard !isAsked, ready == nil, left > 0 else { return }
        isAsked = true
        source.next { [exchange] piece in
            exchange.mailbox.post(.init(exchange: exchange, content: .piece(piece)))
        }
    }

    private func came(_ piece: [UInt8]?) {
        isAsked = false
        if let piece, !piece.isEmpty, piece.count <= left {
            left -= piece.count
            ready = piece
        } else if piece == [], source.count == nil {
            (left, ready) = (0, [])
        } else {
            isBroken = true
        }
        goOn()
    }
}
