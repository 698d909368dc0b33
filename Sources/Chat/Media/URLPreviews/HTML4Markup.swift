/// A filter that rewrites the syntax that libxml2, an HTML 4 parser, reads differently from browsers.
///
/// The filter removes comments and scripts, and escapes each `<` that begins no tag. It also escapes
/// each `&`, which leaves the decoding to `CharacterReferences`. Its cost is linear.
///
/// - SeeAlso: HTML Standard, "Tokenization".
struct HTML4Markup {
    /// The elements whose content is text, even if it looks like markup.
    private static let textElements: Set = [
        "title", "script", "style", "textarea", "xmp", "iframe", "noembed", "noframes",
    ]

    private var rest: ArraySlice<UInt8>
    private(set) var bytes: [UInt8] = []

    init(_ page: String) {
        // libxml2 treats a null byte as the end of the page.
        rest = page.utf8.filter { $0 != 0 }[...]
        while let byte = rest.popFirst() {
            let next = rest.first ?? 0
            if byte != .lessThan {
                append(byte)
            } else if next.isLetter || next == .slash && rest.dropFirst().first?.isLetter == true {
                copyTag()
            } else if rest.starts(with: "!--".utf8) {
                _ = read(before: .hyphen) {
                    $0.starts(with: "-->".utf8) || $0.starts(with: "--!>".utf8)
                }
                skipTag()
            } else if "!?/".utf8.contains(next) {
                skipTag()
            } else {
                append(byte)
            }
        }
    }

    private mutating func append(_ byte: UInt8) {
        switch byte {
        case .lessThan: bytes += "&lt;".utf8
        case UInt8(ascii: "&"): bytes += "&amp;".utf8
        default: bytes.append(byte)
        }
    }

    private mutating func skipTag() { rest = rest.drop { $0 != .greaterThan }.dropFirst() }

    /// Consumes the input up to the first `byte` at which `isEnd` accepts the remaining input.
    private mutating func read(
        before byte: UInt8,
        isEnd: (ArraySlice<UInt8>) -> Bool
    ) -> ArraySlice<UInt8> {
        let end = rest.indices.first { rest[$0] == byte && isEnd(rest[$0...]) } ?? rest.endIndex
        defer { rest = rest[end...] }
        return rest[..<end]
    }

    /// Returns the lower-case name at the beginning of a tag, including the slash of an end tag.
    private static func name(of tag: ArraySlice<UInt8>) -> String {
        let tail = tag.dropFirst().prefix(16).prefix {
            $0 > 0x20 && $0 != .slash && $0 != .greaterThan
        }
        return String(decoding: tag[..<tail.endIndex], as: UTF8.self).lowercased()
    }

    private mutating func copyTag() {
        let name = Self.name(of: rest)
        // Browsers continue to read a page after these tags.
        if name == "/html" || name == "/body" { return skipTag() }
        if name == "br" { bytes.append(UInt8(ascii: " ")) }
        bytes.append(.lessThan)
        var previous: UInt8 = 0
        while let byte = rest.popFirst(), byte != .greaterThan {
            append(byte)
            if previous == UInt8(ascii: "="), "\"'".utf8.contains(byte) {
                for quoted in read(before: byte, isEnd: { _ in true }) { append(quoted) }
            }
            if byte > 0x20 { previous = byte }
        }
        bytes.append(.greaterThan)
        // In SVG and XHTML, an element can close itself.
        guard Self.textElements.contains(name), previous != .slash else { return }
        let text = read(before: .lessThan) { Self.name(of: $0.dropFirst()) == "/" + name }
        if name == "title" { for byte in text { append(byte) } }
    }
}

extension UInt8 {
    fileprivate static let lessThan = UInt8(ascii: "<")
    fileprivate static let greaterThan = UInt8(ascii: ">")
    fileprivate static let slash = UInt8(ascii: "/")
    fileprivate static let hyphen = UInt8(ascii: "-")

    fileprivate var isLetter: Bool { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(self | 0x20) }
}
