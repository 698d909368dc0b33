import CICU
import Primitives

/// The detection and decoding of the character encoding of a web page.
///
/// Warbler decodes a page itself because libxml2 reads undeclared UTF-8 as Latin-1, and stops at the
/// first byte that is invalid in the declared encoding.
///
/// - SeeAlso: HTML Standard, "Determining the character encoding", and the Encoding Standard.
package enum PageEncoding {
    /// The number of bytes in which `<meta>` tags are searched. Many pages exceed the standard's 1,024.
    private static let prescanBytes = 16 << 10

    /// Returns the text of a page. Invalid bytes become replacement characters.
    ///
    /// The first of these that names a known encoding applies: the byte order mark, the
    /// `Content-Type` header, and a `<meta>` tag. Any other page is read as UTF-8 if it is valid
    /// UTF-8, and otherwise as Windows-1252.
    package static func decode(_ page: [UInt8], contentType: String) -> String {
        if let mark = byteOrderMarks.first(where: { page.starts(with: $0.bytes) }) {
            return convert(Array(page.dropFirst(mark.bytes.count)), from: mark.encoding)
        }
        let declared = encoding(in: lowercased(contentType.utf8)[...]) ?? encoding(ofMetaIn: page)
        if let declared { return convert(page, from: declared) }
        // A truncated page can end inside a character.
        let end = page.lastIndex { $0 < 0x80 } ?? 0
        let isUTF8 = String(validating: page[..<end], as: UTF8.self) != nil
        return convert(page, from: isUTF8 ? "UTF-8" : "windows-1252")
    }

    static func convert(_ bytes: [UInt8], from encoding: String) -> String {
        if encoding == "UTF-8" { return String(decoding: bytes, as: UTF8.self) }
        // None of the encodings yields more UTF-16 code units than it has bytes.
        let capacity = bytes.count + 1
        var units = [UInt16](repeating: 0, count: capacity)
        let count = WICU_decode(encoding, bytes, Int32(bytes.count), &units, Int32(capacity))
        return String(decoding: units[..<max(0, Int(count))], as: UTF16.self)
    }

    private static func encoding(ofMetaIn page: [UInt8]) -> String? {
        // A tag in a comment or a script declares nothing.
        let markup = HTML4Markup(String(decoding: page.prefix(prescanBytes), as: UTF8.self))
        for tag in lowercased(markup.bytes).split(separator: UInt8(ascii: "<"))
        where tag.starts(with: "meta".utf8) {
            guard let found = encoding(in: tag.prefix { $0 != UInt8(ascii: ">") }) else { continue }
            // A tag that can be read as ASCII is not in UTF-16.
            return found.hasPrefix("UTF-16") ? "UTF-8" : found
        }
        return nil
    }

    /// Returns the encoding that follows `charset=` in lower-case text.
    private static func encoding(in text: ArraySlice<UInt8>) -> String? {
        let name = "charset".utf8
        guard let start = text.indices.first(where: { text[$0...].starts(with: name) }) else {
            return nil
        }
        let rest = text[(start + name.count)...].drop { $0 <= 0x20 }
        guard rest.first == UInt8(ascii: "=") else { return nil }
        let label = rest.dropFirst().drop { $0 <= 0x20 || "\"'".utf8.contains($0) }
            .prefix { $0 > 0x20 && !"\"';,/".utf8.contains($0) }
        return encodings[ByteString(String(decoding: label, as: UTF8.self))]
    }

    private static func lowercased(_ bytes: some Sequence<UInt8>) -> [UInt8] {
        bytes.map { 0x41...0x5A ~= $0 ? $0 | 0x20 : $0 }
    }

    private static let byteOrderMarks: [(bytes: [UInt8], encoding: String)] = [
        ([0xEF, 0xBB, 0xBF], "UTF-8"), ([0xFE, 0xFF], "UTF-16BE"), ([0xFF, 0xFE], "UTF-16LE"),
    ]

    /// ICU's name for each label. As in browsers, a label selects the largest compatible encoding.
    /// A page cannot select any of ICU's other converters, which run outside the sandbox.
    private static let encodings: [ByteString: String] = {
        var labels = [
            ("UTF-8", "utf-8 utf8"),
            ("UTF-16LE", "utf-16 utf-16le"),
            ("UTF-16BE", "utf-16be"),
            ("gb18030", "gb18030 gb2312 gb_2312 gb_2312-80 gbk x-gbk cp936 chinese csgb2312"),
            ("windows-950", "big5 cn-big5 csbig5 x-x-big5"),
            ("Big5-HKSCS", "big5-hkscs"),
            ("Shift_JIS", "shift_jis shift-jis sjis x-sjis ms932 ms_kanji windows-31j"),
            ("EUC-JP", "euc-jp x-euc-jp"),
            ("windows-949", "euc-kr ks_c_5601-1987 ksc5601 korean windows-949"),
            ("windows-874", "windows-874 tis-620 iso-8859-11"),
            ("KOI8-R", "koi8-r koi8"),
            ("KOI8-U", "koi8-u"),
            ("windows-1252", "iso-8859-1 iso8859-1 latin1 us-ascii ascii"),
            ("windows-1254", "iso-8859-9"),
        ]
        labels += (1250...1258).map { ("windows-\($0)", "windows-\($0) cp\($0)") }
        labels += [2, 3, 4, 5, 6, 7, 8, 13, 15].map { ("ISO-8859-\($0)", "iso-8859-\($0)") }
        var table: [ByteString: String] = [:]
        for (encoding, names) in labels {
            for name in names.split(separator: " ") { table[ByteString(String(name))] = encoding }
        }
        return table
    }()
}
