import CFido
import Primitives

/// The public key of a passkey, for one of the supported algorithms.
struct PasskeyKey: Sendable, Hashable {
    /// The COSE algorithm identifiers, in order of preference.
    enum Kind: Int64, CaseIterable {
        case es256 = -7
        case edDSA = -8
        case rs256 = -257
    }

    let kind: Kind
    /// The key in the format that `CFido.h` requires.
    let bytes: [UInt8]

    /// Parses a public key.
    ///
    /// - Parameter cose: The key in COSE format (RFC 9053 §7, RFC 8230 §4).
    init(cose: ArraySlice<UInt8>) throws(PasskeyError) {
        var numbers: [Int64: Int64] = [:]
        var strings: [Int64: ArraySlice<UInt8>] = [:]
        var reader = ByteReader(cose)
        do {
            for _ in 0..<(try reader.cborMap(limit: 8)) {
                let name = try reader.cborInteger()
                guard numbers[name] == nil, strings[name] == nil else {
                    throw DecodeError.invalid("duplicate CBOR map key")
                }
                if reader.isAtCBORString {
                    strings[name] = try reader.cborBytes()
                } else {
                    numbers[name] = try reader.cborInteger()
                }
            }
            try reader.expectEnd()
        } catch { throw .malformed }
        // The key type and the curve, if any, must match the algorithm.
        let (type, curve) = (numbers[1], numbers[-1])
        let parts: [(ArraySlice<UInt8>?, count: Int)]
        switch numbers[3].flatMap(Kind.init) {
        case .es256? where type == 2 && curve == 1:
            kind = .es256
            parts = [(strings[-2], 32), (strings[-3], 32)]
        case .edDSA? where type == 1 && curve == 6:
            kind = .edDSA
            parts = [(strings[-2], 32)]
        case .rs256? where type == 3:
            kind = .rs256
            parts = [(strings[-1], 256), (strings[-2], 3)]
        default: throw .unsupportedKey
        }
        guard parts.allSatisfy({ $0.0?.count == $0.count }) else { throw .unsupportedKey }
        let bytes = parts.flatMap { $0.0 ?? [] }
        guard WFIDO_is_key(Int32(kind.rawValue), bytes, bytes.count) == 1 else {
            throw .unsupportedKey
        }
        self.bytes = bytes
    }

    func verifies(
        _ data: [UInt8],
        clientDataHash: [UInt8],
        for relyingParty: RelyingParty,
        as signature: [UInt8]
    ) -> Bool {
        WFIDO_signed(
            Int32(kind.rawValue),
            bytes,
            bytes.count,
            relyingParty.host,
            data,
            data.count,
            clientDataHash,
            signature,
            signature.count
        ) == 1
    }
}

// MARK: CBOR

/// A reader for the subset of CBOR (RFC 8949) that authenticators produce, in which all lengths are
/// definite.
extension ByteReader {
    private enum Major: UInt8 {
        case positive, negative, bytes, text, list, map, tag, simple
    }

    private mutating func cborHead() throws(DecodeError) -> (major: Major, value: UInt64) {
        let first = try u8()
        guard let major = Major(rawValue: first >> 5) else { throw .unknownKind(UInt64(first)) }
        let value: UInt64 =
            switch first & 31 {
            case let small where small < 24: UInt64(small)
            case 24: UInt64(try u8())
            case 25: UInt64(try u16())
            case 26: UInt64(try u32())
            case 27: try u64()
            default: throw .unknownKind(UInt64(first))
            }
        return (major, value)
    }

    /// Whether the next item is a byte string.
    var isAtCBORString: Bool {
        var ahead = self
        return (try? ahead.cborHead().major) == .bytes
    }

    /// Reads a map header and returns the number of key-value pairs.
    mutating func cborMap(limit: Int) throws(DecodeError) -> Int {
        let (major, count) = try cborHead()
        guard major == .map, count <= UInt64(limit) else {
            throw .invalid("expected a CBOR map within the size limit")
        }
        return Int(count)
    }

    mutating func cborInteger() throws(DecodeError) -> Int64 {
        let (major, value) = try cborHead()
        guard let number = Int64(exactly: value), major == .positive || major == .negative else {
            throw .invalid("expected a CBOR integer within range")
        }
        return major == .positive ? number : -1 - number
    }

    mutating func cborBytes() throws(DecodeError) -> ArraySlice<UInt8> {
        let (major, count) = try cborHead()
        guard major == .bytes, count <= UInt64(remaining) else {
            throw .invalid("expected a CBOR byte string")
        }
        return try raw(Int(count))
    }

    /// Skips the next item.
    ///
    /// - Parameter depth: The maximum nesting depth of arrays and maps.
    mutating func skipCBOR(depth: Int = 4) throws(DecodeError) {
        let (major, value) = try cborHead()
        switch major {
        case .positive, .negative, .simple: return
        case .bytes, .text:
            guard value <= UInt64(remaining) else {
                throw .invalid("CBOR length exceeds the input")
            }
            _ = try raw(Int(value))
        case .list, .map:
            // Each item occupies at least one byte.
            guard depth > 0, value <= UInt64(remaining) else {
                throw .invalid("CBOR value is too large or nested too deeply")
            }
            for _ in 0..<(major == .map ? 2 * value : value) { try skipCBOR(depth: depth - 1) }
        case .tag: throw .invalid("CBOR tags are not allowed")
        }
    }
}
