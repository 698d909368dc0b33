import Glibc
package import NIOCore

/// What a frame holds. Numbers are sent: never renumber (`Specs/Reference/Formats/PeerLinks.md`).
package enum FrameKind: UInt8 {
    case hello = 1
    case welcome = 2
    case refusal = 3
    case message = 4
    /// A machine that belongs to no cluster yet.
    case join = 5
    case joined = 6
    /// Several messages in less space.
    case packed = 7
}

package struct Frame {
    /// Length and kind.
    static let headBytes = 5

    package var kind: FrameKind
    package var body: [UInt8]

    package init(kind: FrameKind, body: [UInt8]) {
        self.kind = kind
        self.body = body
    }

    static func writeHead(_ kind: FrameKind, bodyBytes: Int, to buffer: inout ByteBuffer) {
        buffer.writeInteger(UInt32(bodyBytes + 1))
        buffer.writeInteger(kind.rawValue)
    }

    package func write(to buffer: inout ByteBuffer) {
        Self.writeHead(kind, bodyBytes: body.count, to: &buffer)
        buffer.writeBytes(body)
    }
}

/// Cuts what comes in into frames.
package struct FrameReader {
    /// Bodies of more are refused before they are read.
    var bodyBytesMax: Int
    private var buffer = ByteBuffer()

    package init(bodyBytesMax: Int) { self.bodyBytesMax = bodyBytesMax }

    /// Whether nothing is left of a frame that is not whole.
    package var isEmpty: Bool { buffer.readableBytes == 0 }

    package mutating func add(_ bytes: ByteBuffer) {
        if buffer.readableBytes == 0 {
            buffer = bytes
        } else {
            // Only what came is kept: a length alone makes nobody reserve memory.
            buffer.discardReadBytes()
            buffer.writeImmutableBuffer(bytes)
        }
    }

    /// The next whole frame, if there is one.
    package mutating func next() throws(LinkFailure) -> Frame? {
        guard let length = buffer.getInteger(at: buffer.readerIndex, as: UInt32.self) else {
            return nil
        }
        guard length >= 1, length - 1 <= bodyBytesMax else {
            throw .malformed("invalid frame length \(length)")
        }
        guard buffer.readableBytes >= 4 + Int(length) else { return nil }
        buffer.moveReaderIndex(forwardBy: 4)
        guard let number: UInt8 = buffer.readInteger(), let kind = FrameKind(rawValue: number),
            let body = buffer.readBytes(length: Int(length) - 1)
        else { throw .malformed("unknown frame type") }
        return Frame(kind: kind, body: body)
    }

    /// Overwrites what was read since bytes last came, of a message with keys in it.
    func wipeRead() { buffer.wipeStorage(upTo: buffer.readerIndex) }
}

extension ByteBuffer {
    /// Overwrites the bytes themselves, also where others still point to them. Nobody may need them any more.
    package func wipeStorage(upTo end: Int? = nil) {
        withVeryUnsafeBytes { bytes in
            guard let start = UnsafeMutableRawPointer(mutating: bytes.baseAddress) else { return }
            explicit_bzero(start, min(end ?? writerIndex, bytes.count))
        }
    }
}
