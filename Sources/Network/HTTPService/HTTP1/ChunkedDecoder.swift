import Configuration
import Primitives

/// A strict decoder for the chunked transfer coding (RFC 9112 §7.1).
///
/// Lines must end with CRLF, sizes have at most eight hexadecimal digits, and extensions must be
/// short. Trailer fields are validated and discarded.
package struct ChunkedDecoder {
    private enum Phase {
        case size
        case data(remaining: Int)
        case dataEnd
        case trailer
        case done
    }

    private static let sizeLineBytesMax = 256

    private var phase = Phase.size
    private var trailerBytes = 0
    private var trailerFields = 0

    package init() {}

    package var isDone: Bool {
        if case .done = phase { true } else { false }
    }

    /// Decodes as much of `bytes[index...]` as possible into `body`. An incomplete line is left for
    /// the next call.
    ///
    /// - Throws: `.bodyTooLarge` before the body would exceed `bodyBytesMax`.
    package mutating func decode(
        _ bytes: [UInt8],
        at index: inout Int,
        into body: inout [UInt8],
        bodyBytesMax: Int,
        _ settings: HTTPSettings
    ) throws(HTTPFault) {
        while index < bytes.count {
            switch phase {
            case .size:
                guard let line = try Self.line(bytes, &index, Self.sizeLineBytesMax) else { return }
                let size = try Self.size(bytes[line])
                guard size <= bodyBytesMax - body.count else {
                    throw .bodyTooLarge(bytesMax: bodyBytesMax)
                }
                phase = size == 0 ? .trailer : .data(remaining: size)
            case .data(let remaining):
                let count = min(remaining, bytes.count - index)
                body.append(contentsOf: bytes[index..<(index + count)])
                index += count
                phase = count == remaining ? .dataEnd : .data(remaining: remaining - count)
            case .dataEnd:
                guard let line = try Self.line(bytes, &index, 0) else { return }
                precondition(line.isEmpty, "the line after a chunk exceeds its limit of 0 bytes")
                phase = .size
            case .trailer:
                let room = settings.limits.headerBytes - trailerBytes
                guard let line = try Self.line(bytes, &index, room) else { return }
                try endTrailerLine(bytes, line, settings)
            case .done:
                return
            }
        }
    }

    private mutating func endTrailerLine(
        _ bytes: [UInt8],
        _ line: Range<Int>,
        _ settings: HTTPSettings
    ) throws(HTTPFault) {
        guard !line.isEmpty else {
            phase = .done
            return
        }
        var start = line.lowerBound
        let field = try FieldParser.parse(bytes, at: &start)
        // RFC 9110 §6.5.1 forbids these in a trailer. A proxy could apply them to the message.
        if field.isNamed("content-length", in: bytes)
            || field.isNamed("transfer-encoding", in: bytes)
        {
            throw .malformed("a trailer contains Content-Length or Transfer-Encoding")
        }
        trailerBytes += line.count + 2
        trailerFields += 1
        let isTooLarge =
            trailerBytes > settings.limits.headerBytes
            || trailerFields > settings.limits.headerCount
        if isTooLarge { throw .headersTooLarge }
    }

    /// Returns the range of the next line without its CRLF, or nil if the line is incomplete.
    private static func line(
        _ bytes: [UInt8],
        _ index: inout Int,
        _ bytesMax: Int
    ) throws(HTTPFault) -> Range<Int>? {
        let start = index
        var end = start
        while end < bytes.count, bytes[end] != 0x0d {
            guard bytes[end] != 0x0a else { throw .malformed("a line does not end with CRLF") }
            end += 1
        }
        guard end - start <= max(bytesMax, 0) else { throw .malformed("invalid chunk framing") }
        guard end + 1 < bytes.count else { return nil }
        guard bytes[end + 1] == 0x0a else { throw .malformed("unexpected carriage return") }
        index = end + 2
        return start..<end
    }

    private static func size(_ line: ArraySlice<UInt8>) throws(HTTPFault) -> Int {
        var value = 0
        var digits = 0
        var rest = line
        while let byte = rest.first, let digit = hexDigit(byte) {
            digits += 1
            guard digits <= 8 else { throw .malformed("the chunk size is too long") }
            value = value << 4 | Int(digit)
            rest.removeFirst()
        }
        guard digits > 0 else { throw .malformed("the chunk size is not a hexadecimal number") }
        while !rest.isEmpty {
            guard skipExtension(&rest) else { throw .malformed("invalid chunk size or extension") }
        }
        return value
    }

    /// Consumes `;name`, `;name=token` or `;name="text"` (RFC 9112 §7.1.1), without whitespace.
    ///
    /// The server ignores extensions but must validate them. After an unclosed quote, a proxy may
    /// read past the end of the line and find different chunks.
    private static func skipExtension(_ rest: inout ArraySlice<UInt8>) -> Bool {
        func skip(_ character: Unicode.Scalar) -> Bool {
            guard rest.first == UInt8(ascii: character) else { return false }
            rest.removeFirst()
            return true
        }
        func skipToken() -> Bool {
            let count = rest.count
            rest = rest.drop(while: isTokenByte)
            return rest.count < count
        }
        guard skip(";"), skipToken() else { return false }
        guard skip("=") else { return true }
        guard skip("\"") else { return skipToken() }
        while !skip("\"") {
            _ = skip("\\")
            guard let byte = rest.popFirst(), byte >= 0x20 && byte != 0x7f || byte == 0x09 else {
                return false
            }
        }
        return true
    }
}
