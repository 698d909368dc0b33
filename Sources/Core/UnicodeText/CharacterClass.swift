import CICU

/// The role of a code point in a search.
///
/// The classes use ICU's data, so that ``MessageText/tokenizerVersion`` covers their changes.
enum CharacterClass {
    /// A letter or mark of a script that separates words with spaces.
    case letter
    case digit
    /// A letter or mark of a script without spaces.
    case syllabic
    /// A character that has a meaning of its own, such as a Han character or an emoji.
    case ideograph
    case space
    case separator

    @inline(__always)
    init(_ scalar: Unicode.Scalar) { self = Self.table[Int(scalar.value)] }

    var isWord: Bool { self == .letter || self == .digit }
    var isUnspaced: Bool { self == .syllabic || self == .ideograph }

    private static let table: [CharacterClass] = {
        var table = [CharacterClass](repeating: .separator, count: 0x110000)
        // A later set overrides an earlier one. Korean has spaces, but not before its particles.
        let sets: [(CharacterClass, String)] = [
            (.letter, "[[:L:][:M:][:N:]]"),
            (.syllabic, "[[[:L:][:M:]]&[[:lb=SA:][:Hang:][:Bopo:][:Yi:][:scx=Kana:][:Hira:]]]"),
            (.ideograph, "[[:Ideographic:][:Han:][:So:]]"),
            (.digit, "[:Nd:]"),
            (.space, "[:White_Space:]"),
        ]
        for (value, pattern) in sets {
            for scalar in Unicode.Scalar.all(in: pattern) { table[Int(scalar.value)] = value }
        }
        return table
    }()
}

extension Unicode.Scalar {
    /// Returns the members of a set in the syntax of ICU's `UnicodeSet`, such as `[:Greek:]`.
    static func all(in pattern: String) -> [Unicode.Scalar] {
        let count = WICU_set_members(pattern, nil, 0)
        precondition(count > 0, "ICU has no set \(pattern). Reinstall the ICU library.")
        var members = [UInt32](repeating: 0, count: Int(count))
        WICU_set_members(pattern, &members, count)
        return members.compactMap { Unicode.Scalar($0) }
    }
}
