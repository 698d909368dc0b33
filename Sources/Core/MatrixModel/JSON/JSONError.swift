import Primitives

/// An error in parsing or canonicalising JSON. Offsets are in bytes from the start of the input.
package enum JSONError: Error, Hashable, Sendable {
    case tooLarge(limit: Int)
    case tooDeep(limit: Int)
    case tooManyValues(limit: Int)
    case truncated
    case unexpectedByte(at: Int)
    case invalidUTF8(at: Int)
    case controlCharacter(at: Int)
    case invalidEscape(at: Int)
    case loneSurrogate(at: Int)
    /// The string that starts at the offset exceeds `CombiningMarks.runLimit`.
    case tooManyCombiningMarks(at: Int)
    case invalidNumber(at: Int)
    case duplicateKey(at: Int)
    case trailingBytes(at: Int)
    /// The number has a fraction or is outside ±(2^53−1), so canonical JSON cannot represent it.
    case notCanonical(at: Int)
    /// The value must be a JSON object.
    case notAnObject
}

extension JSONError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .tooLarge(let limit): "the JSON is longer than \(limit) bytes"
        case .tooDeep(let limit): "the JSON is nested deeper than \(limit) levels"
        case .tooManyValues(let limit): "the JSON contains more than \(limit) values"
        case .truncated: "unexpected end of JSON"
        case .unexpectedByte(let offset): "unexpected character at byte \(offset)"
        case .invalidUTF8(let offset): "invalid UTF-8 at byte \(offset)"
        case .controlCharacter(let offset): "unescaped control character at byte \(offset)"
        case .invalidEscape(let offset): "invalid escape at byte \(offset)"
        case .loneSurrogate(let offset): "unpaired surrogate at byte \(offset)"
        case .tooManyCombiningMarks(let offset):
            "the string at byte \(offset) contains \(CombiningMarks.violation)"
        case .invalidNumber(let offset): "invalid number at byte \(offset)"
        case .duplicateKey(let offset): "duplicate key at byte \(offset)"
        case .trailingBytes(let offset): "unexpected data after the JSON value at byte \(offset)"
        case .notCanonical(let offset):
            "the number at byte \(offset) is not an integer within ±(2^53-1)"
        case .notAnObject: "not a JSON object"
        }
    }
}

/// The resource limits for parsing. Input that exceeds a limit is rejected in time linear in the
/// limit.
package struct JSONLimits: Hashable, Sendable {
    /// The maximum input length in bytes.
    package var bytes: Int
    /// The maximum nesting depth. `[]` has depth 1.
    package var depth: Int
    /// The maximum number of values, including keys.
    package var values: Int
    /// Whether strings and keys must respect `CombiningMarks.runLimit`.
    package var limitsCombiningMarks = true
    /// Whether an object that repeats a key is an error. Matrix data always requires this, because
    /// canonical JSON cannot represent such an object.
    package var rejectsDuplicateKeys = true

    package init(bytes: Int = 1 << 20, depth: Int = 64, values: Int = 250_000) {
        self.bytes = bytes
        self.depth = depth
        self.values = values
    }

    /// The maximum nesting depth of client input, regardless of the configuration.
    package static let acceptedDepthMax = 128

    /// Returns limits for client input. The depth is capped so that the value can be parsed again
    /// after it is stored.
    package static func accepted(bytes: Int, depth: Int) -> JSONLimits {
        JSONLimits(bytes: bytes, depth: min(depth, acceptedDepthMax))
    }

    /// The limits for JSON that was validated on input and must always be readable again. They are
    /// much higher than the input limits, because storage nests values: rules in rule sets, tags in
    /// lists and content in events.
    package static let stored: JSONLimits = {
        var limits = JSONLimits(bytes: 1 << 26, depth: 2 * acceptedDepthMax, values: 1 << 24)
        limits.limitsCombiningMarks = false
        return limits
    }()
}
