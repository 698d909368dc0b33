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
    /// The form ignores case, width, accents, optional vowel marks, and the differences between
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

    /// Returns `text` with transcribed umlauts and without the hyphens inside words, or nil if it
    /// has neither. `previous` and `next` are the code points around `text`.
    ///
    /// Folding cannot do this: "Müller" equals both "Muller" and "Mueller", but those two differ.
    static func secondSpelling(
        of text: String,
        after previous: Unicode.Scalar? = nil,
        before next: Unicode.Scalar? = nil
    ) -> String? {
        let scalars = text.unicodeScalars
        var result = ""
        var copied = scalars.startIndex
        for index in scalars.indices {
            var left: Unicode.Scalar { scalars[..<index].last ?? previous ?? " " }
            let replacement: String
            switch scalars[index] {
            case "ä", "Ä": replacement = "ae"
            case "ö", "Ö", "ø", "Ø": replacement = "oe"
            case "ü", "Ü": replacement = "ue"
            case "å", "Å": replacement = "aa"
            case "\u{308}" where "aouAOU".unicodeScalars.contains(left): replacement = "e"
            case "\u{30A}" where left == "a" || left == "A": replacement = "a"
            case "-", "\u{2010}", "\u{2011}":
                let right = scalars[index...].dropFirst().first ?? next ?? " "
                switch (CharacterClass(left), CharacterClass(right)) {
                case (.letter, .letter), (.letter, .digit), (.digit, .letter): replacement = ""
                default: continue
                }
            default: continue
            }
            result += String(scalars[copied..<index]) + replacement
            copied = scalars.index(after: index)
        }
        return copied == scalars.startIndex ? nil : result + String(scalars[copied...])
    }

    /// The marks that writers may omit: accents, the vowels of Arabic, Hebrew and Syriac, the
    /// tatweel and the nukta of Devanagari.
    private static let optionalMarks =
        "[[[:Mn:]&[[:Zinh:][:Cyrl:][:Arab:][:Hebr:][:Syrc:]]-[:ccc=Kana_Voicing:]]\u{640}\u{93C}]"

    /// Characters that writers use for each other, although no Unicode property relates them.
    private static let variants: [Unicode.Scalar: String] = [
        "е": "ёѐ", "и": "ѝ", "\u{902}": "\u{901}",
        "ا": "ٱ", "ي": "ىی", "ك": "ک", "ه": "ةۀہۂۃ",
        "כ": "ך", "מ": "ם", "נ": "ן", "פ": "ף", "צ": "ץ",
        "\"": "„«»", "'": "ʼ\u{5F3}", "-": "−\u{5BE}",
    ]

    /// The replacements that follow NFKC_Casefold, indexed by code point. A table is much faster
    /// than the transliterators from which it is built, and several threads can use it.
    private static let replacements: [[Unicode.Scalar]?] = {
        // The higher planes contain only rare Han characters.
        var table = [[Unicode.Scalar]?](repeating: nil, count: 0x20000)
        func members(_ set: String) -> [Unicode.Scalar] {
            Unicode.Scalar.all(in: set).filter { $0.value < table.count }
        }
        for mark in members(optionalMarks) { table[Int(mark.value)] = [] }
        func add(_ name: String, for set: String) {
            guard let transliterator = WICU_open_transliterator(name) else {
                preconditionFailure("ICU has no transliterator \(name). Reinstall the ICU library.")
            }
            defer { WICU_close_transliterator(transliterator) }
            var units = [UInt16](repeating: 0, count: 16)
            for scalar in members(set) {
                let source = scalar.utf16
                units.replaceSubrange(..<source.count, with: source)
                let length = Int(
                    WICU_transliterate(transliterator, &units, Int32(source.count), 16)
                )
                guard length > 0, !units[..<length].elementsEqual(source) else { continue }
                let text = String(decoding: units[..<length], as: UTF16.self).lowercased()
                table[Int(scalar.value)] = text.unicodeScalars.filter {
                    $0.value >= table.count || table[Int($0.value)] != []
                }
            }
        }
        add("Latin-ASCII", for: "[[:Latin:][:Pd:][:Pi:][:Pf:]]")
        add("NFD", for: "[[:L:]&[[:Greek:][:Arabic:][:Devanagari:]]]")
        add("Hant-Hans", for: "[:Han:]")
        add("Katakana-Hiragana", for: "[:Katakana:]")
        // Unicode encodes each set of decimal digits as a run from zero to nine.
        for (number, digit) in members("[:Nd:]").enumerated() {
            table[Int(digit.value)] = [Unicode.Scalar(UInt8(ascii: "0") + UInt8(number % 10))]
        }
        for (standard, others) in variants {
            for other in others.unicodeScalars { table[Int(other.value)] = [standard] }
        }
        return table
    }()
}
