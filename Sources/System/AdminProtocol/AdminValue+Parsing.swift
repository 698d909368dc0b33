import Primitives

/// A syntax error in a JSON message of the admin protocol.
package struct AdminParseError: Error, Sendable, Equatable, CustomStringConvertible {
    package let message: String
    /// The position of the error, in bytes from the start of the text.
    package let offset: Int
    package var description: String { "\(message) at byte \(offset)" }
}

extension AdminValue {
    /// Parses strict JSON that is nested at most 64 levels deep.
    ///
    /// - Parameter isReply: Whether a node wrote the text. A reply can quote stored text, so it is
    ///   exempt from `CombiningMarks.runLimit`.
    package init(parsing text: [UInt8], isReply: Bool = false) throws(AdminParseError) {
        var parser = AdminParser(text: text, isReply: isReply)
        self = try parser.document()
    }

    package init(parsing text: String) throws(AdminParseError) {
        try self.init(parsing: Array(text.utf8))
    }
}

/// A recursive-descent JSON parser (RFC 8259).
private struct AdminParser {
    let text: [UInt8]
    let isReply: Bool
    var position = 0

    mutating func document() throws(AdminParseError) -> AdminValue {
        let value = try self.value(depth: 0)
        skipSpace()
        guard position == text.count else { throw problem("unexpected data after the JSON value") }
        return value
    }

    private func problem(_ message: String) -> AdminParseError {
        AdminParseError(message: message, offset: position)
    }

    private var next: UInt8? { position < text.count ? text[position] : nil }

    private mutating func skipSpace() {
        while let byte = next, byte == 0x20 || (0x09...0x0A).contains(byte) || byte == 0x0D {
            position += 1
        }
    }

    private mutating func take(_ byte: UInt8) -> Bool {
        guard next == byte else { return false }
        position += 1
        return true
    }

    private mutating func value(depth: Int) throws(AdminParseError) -> AdminValue {
        guard depth < 64 else { throw problem("nesting is too deep") }
        skipSpace()
        switch next {
        case UInt8(ascii: "{"): return try object(depth: depth)
        case UInt8(ascii: "["): return try array(depth: depth)
        case UInt8(ascii: "\""): return .string(try string())
        case UInt8(ascii: "t"): return try word("true", .bool(true))
        case UInt8(ascii: "f"): return try word("false", .bool(false))
        case UInt8(ascii: "n"): return try word("null", .null)
        case UInt8(ascii: "-"): return try number()
        case let digit? where (0x30...0x39).contains(digit): return try number()
        default: throw problem("expected a value")
        }
    }

    private mutating func word(
        _ word: StaticString,
        _ value: AdminValue
    ) throws(AdminParseError) -> AdminValue {
        for offset in 0..<word.utf8CodeUnitCount where !take(word.utf8Start[offset]) {
            throw problem("invalid literal")
        }
        return value
    }

    private mutating func object(depth: Int) throws(AdminParseError) -> AdminValue {
        position += 1
        var members: [AdminValue.Member] = []
        skipSpace()
        if take(UInt8(ascii: "}")) { return .object(members) }
        repeat {
            skipSpace()
            guard next == UInt8(ascii: "\"") else { throw problem("expected a field name") }
            let name = try string()
            skipSpace()
            guard take(UInt8(ascii: ":")) else { throw problem("expected a colon") }
            members.append(AdminValue.Member(name, try value(depth: depth + 1)))
            skipSpace()
        } while take(UInt8(ascii: ","))
        guard take(UInt8(ascii: "}")) else { throw problem("unterminated object") }
        return .object(members)
    }

    private mutating func array(depth: Int) throws(AdminParseError) -> AdminValue {
        position += 1
        var items: [AdminValue] = []
        skipSpace()
        if take(UInt8(ascii: "]")) { return .array(items) }
        repeat {
            items.append(try value(depth: depth + 1))
            skipSpace()
        } while take(UInt8(ascii: ","))
        guard take(UInt8(ascii: "]")) else { throw problem("unterminated array") }
        return .array(items)
    }

    private mutating func number() throws(AdminParseError) -> AdminValue {
        let start = position
        // Swift's number parsers accept more than JSON does, for example `01` and `1.`.
        _ = take(UInt8(ascii: "-"))
        if !take(UInt8(ascii: "0")) { try skipDigits() }
        if take(UInt8(ascii: ".")) { try skipDigits() }
        if take(UInt8(ascii: "e")) || take(UInt8(ascii: "E")) {
            _ = take(UInt8(ascii: "+")) || take(UInt8(ascii: "-"))
            try skipDigits()
        }
        let digits = String(decoding: text[start..<position], as: UTF8.self)
        if let integer = Int64(digits) { return .integer(integer) }
        guard let number = Double(digits), number.isFinite else {
            throw problem("invalid number")
        }
        return .number(number)
    }

    private mutating func skipDigits() throws(AdminParseError) {
        let start = position
        while let byte = next, (0x30...0x39).contains(byte) { position += 1 }
        guard position > start else { throw problem("invalid number") }
    }

    private mutating func string() throws(AdminParseError) -> String {
        position += 1
        var bytes: [UInt8] = []
        while let byte = next {
            position += 1
            switch byte {
            case UInt8(ascii: "\""):
                guard let string = String(validating: bytes, as: UTF8.self) else {
                    throw problem("invalid UTF-8 in a string")
                }
                guard isReply || !CombiningMarks.exceedLimit(in: bytes[...]) else {
                    throw problem("a string contains \(CombiningMarks.violation)")
                }
                return string
            case UInt8(ascii: "\\"): try escape(into: &bytes)
            case 0..<0x20: throw problem("unescaped control character in a string")
            default: bytes.append(byte)
            }
        }
        throw problem("unterminated string")
    }

    private mutating func escape(into bytes: inout [UInt8]) throws(AdminParseError) {
        guard let byte = next else { throw problem("unterminated string") }
        position += 1
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): bytes.append(byte)
        case UInt8(ascii: "b"): bytes.append(0x08)
        case UInt8(ascii: "f"): bytes.append(0x0C)
        case UInt8(ascii: "n"): bytes.append(0x0A)
        case UInt8(ascii: "r"): bytes.append(0x0D)
        case UInt8(ascii: "t"): bytes.append(0x09)
        case UInt8(ascii: "u"):
            var code = try fourHexDigits()
            if (0xD800..<0xDC00).contains(code), take(UInt8(ascii: "\\")),
                take(UInt8(ascii: "u"))
            {
                let low = try fourHexDigits()
                guard (0xDC00..<0xE000).contains(low) else {
                    throw problem("unpaired surrogate")
                }
                code = 0x10000 + (code - 0xD800) << 10 + (low - 0xDC00)
            }
            guard let scalar = Unicode.Scalar(code) else { throw problem("unpaired surrogate") }
            bytes += Array(String(Character(scalar)).utf8)
        default: throw problem("invalid escape sequence")
        }
    }

    private mutating func fourHexDigits() throws(AdminParseError) -> UInt32 {
        guard position + 4 <= text.count,
            let bytes = hexadecimalBytes(text[position..<position + 4], allowsUppercase: true)
        else { throw problem("invalid escape sequence") }
        position += 4
        return UInt32(bytes[0]) << 8 | UInt32(bytes[1])
    }
}
