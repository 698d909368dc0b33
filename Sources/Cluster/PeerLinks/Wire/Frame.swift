import Glibc
package import NIOCore

/// The type of a frame. The raw values are part of the wire format and must not change
/// (`Specs/Formats/PeerLinks.md`).
package enum FrameKind: UInt8 {
    case hello = 1
    case welcome = 2
    case refusal = 3
    case message = 4
    /// A join request from a node that is not yet a member.
    case join = 5
    case joined = 6
    /// A compressed batch of message frames.
    case compressed = 7
}

/// A length-prefixed unit of data on a peer connection.
package struct Frame {
    /// The size of the length and kind fields.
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

/// An incremental decoder that splits a byte stream into frames.
package struct FrameReader {
    /// The maximum body size. A larger frame is rejected before its body is read.
    var bodyBytesMax: Int
    private var buffer = ByteBuffer()

    package init(bodyBytesMax: Int) { self.bodyBytesMax = bodyBytesMax }

    /// Whether no unread bytes, such as a partial frame, remain.
    package var isEmpty: Bool { buffer.readableBytes == 0 }

    package mutating func add(_ bytes: ByteBuffer) {
        if buffer.readableBytes == 0 {
            buffer = bytes
        } else {
            // The buffer grows only with received data, so a declared length alone cannot allocate
            // memory.
            buffer.discardReadBytes()
            buffer.writeImmutableBuffer(bytes)
        }
    }

    /// Returns the next frame, or nil if it is incomplete.
    package mutating func next() throws(LinkFailure) -> Frame? {
        // The TLS handler reuses its buffer, and would copy all of it if it were still shared.
        if isEmpty { buffer = ByteBuffer() }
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

    /// Zeroes the bytes consumed since the last `add`. Call this after reading a message that
    /// contains keys, before calling `next` again.
    func wipeRead() { buffer.wipeStorage(upTo: buffer.readerIndex) }
}

extension ByteBuffer {
    /// Zeroes the underlying storage, bypassing copy-on-write. No copy of the buffer may still need
    /// these bytes.
    package func wipeStorage(upTo end: Int? = nil) {
        withVeryUnsafeBytes { bytes in
            guard let start = UnsafeMutableRawPointer(mutating: bytes.baseAddress) else { return }
            explicit_bzero(start, min(end ?? writerIndex, bytes.count))
        }
    }
}
