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
        String(decoding: normalize(text, foldingCase: false), as: UTF16.self)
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
        fold(text) { result.append($0) }
        return String(result)
    }

    /// Calls `body` with each code point of the ``folded(_:)`` form of `text`.
    @inline(__always)
    static func fold(_ text: String, _ body: (Unicode.Scalar) -> Void) {
        if text.utf8.allSatisfy({ $0 < 0x80 }) {
            for byte in text.utf8 {
                body(Unicode.Scalar((0x41...0x5A).contains(byte) ? byte + 0x20 : byte))
            }
            return
        }
        let replacements = replacements
        var units = normalize(text, foldingCase: true).makeIterator()
        var decoder = UTF16()
        while case .scalarValue(let scalar) = decoder.decode(&units) {
            if scalar.value < replacements.count, let replacement = replacements[Int(scalar.value)]
            {
                replacement.forEach(body)
            } else {
                body(scalar)
            }
        }
    }

    private static func normalize(_ text: String, foldingCase: Bool) -> ArraySlice<UInt16> {
        var units: [UInt16] = []
        units.reserveCapacity(text.utf8.count)
        for scalar in text.unicodeScalars { UTF16.encode(scalar) { units.append($0) } }
        var capacity = Int32(units.count)
        while true {
            var result = [UInt16](repeating: 0, count: Int(capacity))
            let length = WICU_normalize(foldingCase, units, Int32(units.count), &result, capacity)
            precondition(length >= 0, "ICU cannot normalize text. Reinstall the ICU library.")
            if length <= capacity { return result[..<Int(length)] }
            capacity = length
        }
    }

    /// The Unicode block "Combining Diacritical Marks".
    private static let accents: ClosedRange<UInt32> = 0x300...0x36F

    /// The replacements that follow NFKC_Casefold, indexed by code point. A table is much faster
    /// than the transliterators from which it is built, and several threads can use it.
    private static let replacements: [[Unicode.Scalar]?] = {
        var table = [[Unicode.Scalar]?](repeating: nil, count: 0xA000)
        table[0x451] = ["е"]  // ё
        for accent in accents { table[Int(accent)] = [] }
        func add(_ name: String, for ranges: ClosedRange<UInt16>...) {
            guard let transliterator = WICU_open_transliterator(name) else {
                preconditionFailure("ICU has no transliterator \(name). Reinstall the ICU library.")
            }
            defer { WICU_close_transliterator(transliterator) }
            var units = [UInt16](repeating: 0, count: 16)
            for unit in ranges.joined() {
                units[0] = unit
                let length = Int(WICU_transliterate(transliterator, &units, 1, 16))
                guard length > 0, units[0] != unit else { continue }
                let text = String(decoding: units[..<length], as: UTF16.self).lowercased()
                table[Int(unit)] = text.unicodeScalars.filter { !accents.contains($0.value) }
            }
        }
        add("Latin-ASCII", for: 0xA0...0x2FF, 0x1D00...0x1EFF, 0x2010...0x2027, 0x2C60...0x2C7F)
        add("NFD", for: 0x386...0x3CE, 0x1F00...0x1FFC)
        add("Hant-Hans", for: 0x3400...0x9FFF)
        for katakana in 0x30A1...0x30F6 {
            table[katakana] = Unicode.Scalar(katakana - 0x60).map { [$0] }
        }
        return table
    }()
}
