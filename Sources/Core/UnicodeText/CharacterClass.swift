import CICU

/// The role of a code point of folded text in message search.
///
/// The classes use ICU's data, so that ``MessageText/tokenizerVersion`` covers their changes.
enum CharacterClass {
    /// A letter, mark or number of a script that separates words with spaces.
    case word
    /// A character of a script without spaces, or a symbol such as an emoji.
    case unspaced
    case space
    case separator

    @inline(__always)
    init(_ scalar: Unicode.Scalar) {
        switch scalar.value {
        case 0x61...0x7A, 0x30...0x39: self = .word
        // NFKC has replaced the other white space by U+0020.
        case 0x20, 0x09...0x0D, 0x85, 0x1680, 0x2028, 0x2029: self = .space
        case ..<0x80: self = .separator
        case let value where WICU_is_alphanumeric(value):
            self = Self.isInUnspacedScript(scalar) ? .unspaced : .word
        case let value: self = WICU_is_symbol(value) ? .unspaced : .separator
        }
    }

    /// Returns whether `scalar` is in one of the blocks of Thai, Hangul, kana and Han.
    static func isInUnspacedScript(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0xE00...0xE7F, 0x1100...0x11FF, 0x3005...0x9FFF, 0xAC00...0xD7FF, 0x20000...0x3FFFF:
            true
        default: false
        }
    }

    /// Returns whether an unspaced character has a meaning of its own, like Han and symbols.
    static func isIdeographic(_ scalar: Unicode.Scalar) -> Bool {
        (0x3400...0x9FFF).contains(scalar.value) || scalar.value >= 0x20000
            || WICU_is_symbol(scalar.value)
    }
}
