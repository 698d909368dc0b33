import CICU

/// The Unicode normalization forms that Warbler uses. All functions take linear time.
///
/// - SeeAlso: Unicode Standard Annex #15.
package enum Normalization {
    /// Returns `text` in NFKC, which does not depend on how a keyboard encodes a character.
    ///
    /// Case and accents are preserved, so the form is suitable for passwords. Compare results by
    /// their UTF-8 bytes.
    package static func nfkc(_ text: String) -> String {
        normalize(text, foldingCase: false)
    }

    /// Returns the form of `text` that searches compare.
    ///
    /// The form ignores case, width, Latin and Greek accents, and the differences between
    /// traditional and simplified Chinese and between katakana and hiragana. Marks that form other
    /// letters remain, so `が` differs from `か` and `й` from `и`. The result can change with the
    /// version of ICU, so it must not be stored in replicated state.
    package static func folded(_ text: String) -> String {
        if text.utf8.allSatisfy({ $0 < 0x80 }) { return text.lowercased() }
        var result = String.UnicodeScalarView()
        for scalar in normalize(text, foldingCase: true).unicodeScalars {
            if let replacement = replacements[scalar] {
                result.append(contentsOf: replacement)
            } else if !accents.contains(scalar.value) {
                result.append(scalar)
            }
        }
        return String(result)
    }

    private static func normalize(_ text: String, foldingCase: Bool) -> String {
        let units = Array(text.utf16)
        var result = units
        while true {
            let capacity = Int32(result.count)
            let length = Int(
                WICU_normalize(foldingCase, units, Int32(units.count), &result, capacity)
            )
            precondition(length >= 0, "ICU cannot normalize text. Reinstall the ICU library.")
            if length <= capacity { return String(decoding: result[..<length], as: UTF16.self) }
            result = [UInt16](repeating: 0, count: length)
        }
    }

    /// The Unicode block "Combining Diacritical Marks".
    private static let accents: ClosedRange<UInt32> = 0x300...0x36F

    /// The replacements that follow NFKC_Casefold. A table is much faster than the transliterators
    /// from which it is built, and several threads can use it.
    private static let replacements: [Unicode.Scalar: [Unicode.Scalar]] = {
        var table: [Unicode.Scalar: [Unicode.Scalar]] = ["ё": ["е"]]
        func add(_ name: String, for ranges: ClosedRange<UInt16>...) {
            guard let transliterator = WICU_open_transliterator(name) else {
                preconditionFailure("ICU has no transliterator \(name). Reinstall the ICU library.")
            }
            defer { WICU_close_transliterator(transliterator) }
            var units = [UInt16](repeating: 0, count: 16)
            for unit in ranges.joined() {
                units[0] = unit
                let length = Int(WICU_transliterate(transliterator, &units, 1, 16))
                guard length > 0, units[0] != unit, let scalar = Unicode.Scalar(unit) else {
                    continue
                }
                let text = String(decoding: units[..<length], as: UTF16.self).lowercased()
                table[scalar] = text.unicodeScalars.filter { !accents.contains($0.value) }
            }
        }
        add("Latin-ASCII", for: 0xA0...0x2FF, 0x1D00...0x1EFF, 0x2010...0x2027, 0x2C60...0x2C7F)
        add("NFD", for: 0x386...0x3CE, 0x1F00...0x1FFC)
        add("Hant-Hans", for: 0x3400...0x9FFF)
        for katakana in UInt32(0x30A1)...0x30F6 {
            if let from = Unicode.Scalar(katakana), let to = Unicode.Scalar(katakana - 0x60) {
                table[from] = [to]
            }
        }
        return table
    }()
}
