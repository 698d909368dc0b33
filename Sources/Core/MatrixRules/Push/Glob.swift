/// A case-insensitive glob pattern for push rules. `*` matches any number of Unicode scalars and
/// `?` matches exactly one.
///
/// Matching takes linear time in the text for every pattern. It simulates the pattern's automaton
/// bit-parallel, with one bit for each state. A backtracking matcher would let one user slow down
/// every room that they share with others.
package struct Glob: Sendable {
    /// The default maximum length of a pattern in a new rule.
    package static let lengthMax = 256
    /// The hard limit on the length of a pattern, regardless of configuration.
    package static let lengthEnd = 4_096

    /// The number of characters that the pattern must consume, which is also the accepting state.
    private let length: Int
    /// The number of 64-bit words needed to hold one bit for each state.
    private let words: Int
    /// Bit i is set if a `*` follows the first i characters of the pattern.
    private let loops: [UInt64]
    /// A row of `words` words for each ASCII character. Bit i is set if character i of the pattern
    /// accepts that character.
    private let ascii: [UInt64]
    /// Rows like those of `ascii` for other characters. The first row is for characters that are
    /// not in the pattern.
    private let nonASCII: [UInt64]
    /// The offset in `nonASCII` of the row for each non-ASCII character in the pattern.
    private let nonASCIIOffsets: [Unicode.Scalar: Int]
    /// Whether non-ASCII letters of alphabetic scripts continue a word.
    private var isName = false

    package init(_ pattern: String) {
        var tokens: [Unicode.Scalar?] = []
        var loopsAt: Set<Int> = []
        for scalar in pattern.unicodeScalars {
            switch scalar {
            case "*": loopsAt.insert(tokens.count)
            case "?": tokens.append(nil)
            default: tokens.append(caseFolded(scalar))
            }
        }
        self.init(tokens, loopsAt)
    }

    /// Creates a pattern for a name, in which `*` and `?` match only themselves. Unlike other
    /// patterns, the name "Ben" does not match a part of the word "benötigt".
    package init(name: String) {
        self.init(name.unicodeScalars.map { caseFolded($0) }, [])
        isName = true
    }

    package static func hasWildcards(_ pattern: String) -> Bool {
        pattern.utf8.contains { $0 == UInt8(ascii: "*") || $0 == UInt8(ascii: "?") }
    }

    /// - Parameter tokens: The characters to match, with nil for `?`.
    /// - Parameter loopsAt: The positions in `tokens` at which a `*` occurs.
    private init(_ tokens: [Unicode.Scalar?], _ loopsAt: Set<Int>) {
        length = tokens.count
        words = tokens.count / 64 + 1
        var loops = [UInt64](repeating: 0, count: words)
        for state in loopsAt { setBit(state, of: &loops, at: 0) }
        self.loops = loops

        // `nonASCII` has one row for all characters outside the pattern, and then one for each
        // character in it.
        var nonASCIIOffsets: [Unicode.Scalar: Int] = [:]
        for case let token? in tokens where !token.isASCII && nonASCIIOffsets[token] == nil {
            nonASCIIOffsets[token] = (nonASCIIOffsets.count + 1) * words
        }
        var ascii = [UInt64](repeating: 0, count: 128 * words)
        var nonASCII = [UInt64](repeating: 0, count: (nonASCIIOffsets.count + 1) * words)
        for (state, token) in tokens.enumerated() {
            guard let token else {
                for row in 0..<128 { setBit(state, of: &ascii, at: row * words) }
                for row in 0...nonASCIIOffsets.count {
                    setBit(state, of: &nonASCII, at: row * words)
                }
                continue
            }
            if let row = nonASCIIOffsets[token] {
                setBit(state, of: &nonASCII, at: row)
            } else {
                setBit(state, of: &ascii, at: Int(token.value) * words)
                if token.properties.isLowercase {
                    setBit(state, of: &ascii, at: Int(token.value ^ 0x20) * words)
                }
            }
        }
        self.ascii = ascii
        self.nonASCII = nonASCII
        self.nonASCIIOffsets = nonASCIIOffsets
    }

    /// The worst-case cost of matching one byte, relative to a short ASCII pattern.
    var costFactor: Int { words > 1 ? 8 : nonASCIIOffsets.isEmpty ? 1 : 4 }

    /// Returns whether the pattern matches the whole text.
    package func matches(_ text: String) -> Bool {
        var text = text
        return text.withUTF8 { run(over: $0, wholeText: true) }
    }

    /// Returns whether the pattern matches a substring that starts and ends at word boundaries. A
    /// boundary is the start or end of the text, or any character other than an ASCII letter, digit
    /// or `_`.
    package func matchesWord(in text: String) -> Bool {
        guard length > 0 || loops[0] != 0 else { return text.isEmpty }
        var text = text
        return text.withUTF8 { run(over: $0, wholeText: false) }
    }

    private func run(over text: UnsafeBufferPointer<UInt8>, wholeText: Bool) -> Bool {
        if words == 1 {
            var states = OneWord(loops: loops[0], accepting: UInt64(1) << UInt64(length))
            return run(over: text, wholeText: wholeText, &states)
        }
        var states = ManyWords(loops: loops, length: length)
        return run(over: text, wholeText: wholeText, &states)
    }

    @inline(__always)
    private func run(
        over text: UnsafeBufferPointer<UInt8>,
        wholeText: Bool,
        _ states: inout some GlobStates
    ) -> Bool {
        ascii.withUnsafeBufferPointer { ascii in
            nonASCII.withUnsafeBufferPointer { nonASCII in
                if wholeText || text.isEmpty { states.start() }
                var previousIsWord = false
                var position = 0
                while position < text.count {
                    let byte = text[position]
                    let isWord =
                        isWordCharacter(byte)
                        || byte >= 0x80 && isName
                            && continuesWord(decode(text, at: position).scalar)
                    if wholeText {
                        if states.isDead { return false }
                    } else if !isWord || !previousIsWord {
                        if states.isAccepting { return true }
                        states.start()
                    }
                    if byte < 0x80 {
                        states.advance(ascii, at: Int(byte) * words)
                        position += 1
                    } else {
                        let (scalar, width) = decode(text, at: position)
                        let row = self.row(of: scalar)
                        states.advance(row < 0 ? ascii : nonASCII, at: row < 0 ? ~row : row)
                        position += width
                    }
                    // A match that ends on a non-word character ends at a boundary.
                    if !wholeText, !isWord, states.isAccepting { return true }
                    previousIsWord = isWord
                }
                return states.isAccepting
            }
        }
    }

    /// Returns the offset of a non-ASCII character's row in `nonASCII`. For the few characters
    /// whose lower case is ASCII, returns the bitwise complement of the offset in `ascii`.
    @inline(never)
    private func row(of scalar: Unicode.Scalar) -> Int {
        let scalar = caseFolded(scalar)
        return scalar.isASCII ? ~(Int(scalar.value) * words) : nonASCIIOffsets[scalar] ?? 0
    }
}

/// The set of active states of a pattern's automaton.
private protocol GlobStates {
    var isDead: Bool { get }
    var isAccepting: Bool { get }
    /// Activates the initial state.
    mutating func start()
    /// Consumes a character whose row in `accepts` begins at `offset`.
    mutating func advance(_ accepts: UnsafeBufferPointer<UInt64>, at offset: Int)
}

/// A single-word state set for patterns of up to 63 characters.
private struct OneWord: GlobStates {
    let loops: UInt64
    let accepting: UInt64
    var active: UInt64 = 0

    init(loops: UInt64, accepting: UInt64) {
        self.loops = loops
        self.accepting = accepting
    }

    @inline(__always) var isDead: Bool { active == 0 }
    @inline(__always) var isAccepting: Bool { active & accepting != 0 }
    @inline(__always) mutating func start() { active |= 1 }
    @inline(__always)
    mutating func advance(_ accepts: UnsafeBufferPointer<UInt64>, at offset: Int) {
        active = ((active & accepts[offset]) << 1) | (active & loops)
    }
}

private struct ManyWords: GlobStates {
    let loops: [UInt64]
    let length: Int
    var active: [UInt64]

    init(loops: [UInt64], length: Int) {
        self.loops = loops
        self.length = length
        active = [UInt64](repeating: 0, count: loops.count)
    }

    var isDead: Bool { active.allSatisfy { $0 == 0 } }
    var isAccepting: Bool { active[length / 64] >> UInt64(length % 64) & 1 == 1 }
    mutating func start() { active[0] |= 1 }
    mutating func advance(_ accepts: UnsafeBufferPointer<UInt64>, at offset: Int) {
        var carry: UInt64 = 0
        for word in active.indices {
            let moved = active[word] & accepts[offset + word]
            active[word] = (moved << 1) | carry | (active[word] & loops[word])
            carry = moved >> 63
        }
    }
}

/// Returns whether the lower case of `text` equals `lowercased`.
func equalsIgnoringCase(_ text: String, lowercased: String) -> Bool {
    text.utf8.count == lowercased.utf8.count && text == lowercased
        // No matching text can be longer than this, and converting a long text is slow.
        || text.utf8.count <= 12 * lowercased.utf8.count && text.lowercased() == lowercased
}

/// Returns whether `byte` is an ASCII letter, a digit or `_`.
@inline(__always)
func isWordCharacter(_ byte: UInt8) -> Bool {
    let digits: UInt64 = 0x03FF_0000_0000_0000
    let letters: UInt64 = 0x07FF_FFFE_87FF_FFFE
    guard byte < 0x80 else { return false }
    return (byte < 64 ? digits >> UInt64(byte) : letters >> UInt64(byte & 63)) & 1 == 1
}

/// Returns whether a non-ASCII character is a cased letter or a combining accent. Scripts without
/// case are excluded, because many of them attach other words to a name without a space.
func continuesWord(_ scalar: Unicode.Scalar) -> Bool {
    scalar.properties.isCased || (0x300...0x36F).contains(scalar.value)
}

/// Returns the lower case of one character. A letter whose lower case has several characters is
/// unchanged, so that `?` always matches exactly one.
func caseFolded(_ scalar: Unicode.Scalar) -> Unicode.Scalar {
    switch scalar.value {
    case 0x41...0x5A: return Unicode.Scalar(UInt8(scalar.value | 0x20))
    case 0..<0x80: return scalar
    default: return scalar.value < casedEnd ? lowerCases[Int(scalar.value)] : scalar
    }
}

/// No scalar at or above this value has case.
private let casedEnd: UInt32 = 0x1F000

/// A table of lower-case mappings, built on the first non-ASCII character. A Unicode property
/// lookup is many times slower than a matching step.
private let lowerCases: [Unicode.Scalar] = (0..<casedEnd).map { (value: UInt32) -> Unicode.Scalar in
    guard let scalar = Unicode.Scalar(value) else { return "\u{FFFD}" }
    let lower = scalar.properties.lowercaseMapping.unicodeScalars
    return lower.count == 1 ? lower[lower.startIndex] : scalar
}

/// Decodes a non-ASCII character. The text comes from a `String`, so it is valid UTF-8.
@inline(__always)
private func decode(
    _ text: UnsafeBufferPointer<UInt8>,
    at position: Int
) -> (scalar: Unicode.Scalar, width: Int) {
    let first = UInt32(text[position])
    let width = first < 0xE0 ? 2 : first < 0xF0 ? 3 : 4
    var value = first & (first < 0xE0 ? 0x1F : first < 0xF0 ? 0x0F : 0x07)
    for offset in 1..<width { value = value << 6 | UInt32(text[position + offset] & 0x3F) }
    return (Unicode.Scalar(value) ?? "\u{FFFD}", width)
}

private func setBit(_ bit: Int, of bits: inout [UInt64], at offset: Int) {
    bits[offset + bit / 64] |= UInt64(1) << UInt64(bit % 64)
}
