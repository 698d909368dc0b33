import CCMark
import Glibc

/// A decoder for HTML's character references. It uses the names that libcmark contains, because
/// libxml2 knows only those of HTML 4.
///
/// - SeeAlso: HTML Standard, "Character reference state".
enum CharacterReferences {
    /// The names that need no semicolon. None is a prefix of another.
    private static let legacyNames = """
        AElig AMP Aacute Acirc Agrave Aring Atilde Auml COPY Ccedil ETH Eacute Ecirc Egrave Euml
        GT Iacute Icirc Igrave Iuml LT Ntilde Oacute Ocirc Ograve Oslash Otilde Ouml QUOT REG
        THORN Uacute Ucirc Ugrave Uuml Yacute aacute acirc acute aelig agrave amp aring atilde
        auml brvbar ccedil cedil cent copy curren deg divide eacute ecirc egrave eth euml frac12
        frac14 frac34 gt iacute icirc iexcl igrave iquest iuml laquo lt macr micro middot nbsp not
        ntilde oacute ocirc ograve ordf ordm oslash otilde ouml para plusmn pound quot raquo reg
        sect shy sup1 sup2 sup3 szlig thorn times uacute ucirc ugrave uml uuml yacute yen yuml
        """.split(whereSeparator: \.isWhitespace)

    /// Returns `text` with its references decoded. Invalid references stay unchanged.
    static func decode(_ text: ArraySlice<UInt8>, inAttribute: Bool) -> [UInt8] {
        let parts = text.split(separator: UInt8(ascii: "&"), omittingEmptySubsequences: false)
        return parts.dropFirst().reduce(into: Array(parts[0])) { result, part in
            let (value, rest) =
                numeric(part) ?? named(part, inAttribute: inAttribute) ?? ("&", part)
            result += value.utf8
            result += rest
        }
    }

    private typealias Match = (value: String, rest: ArraySlice<UInt8>)

    private static func numeric(_ text: ArraySlice<UInt8>) -> Match? {
        let isHex = text.starts(with: "#x".utf8) || text.starts(with: "#X".utf8)
        let digits = text.dropFirst(isHex ? 2 : 1).prefix {
            (isHex ? isxdigit(Int32($0)) : isdigit(Int32($0))) != 0
        }
        guard text.first == UInt8(ascii: "#"), !digits.isEmpty else { return nil }
        let number = UInt32(String(decoding: digits, as: UTF8.self), radix: isHex ? 16 : 10) ?? 0
        let value =
            switch number {
            case 0: "\u{FFFD}"
            case 0x80...0x9F: PageEncoding.convert([UInt8(number)], from: "windows-1252")
            default: String(Character(Unicode.Scalar(number) ?? "\u{FFFD}"))
            }
        let rest = text[digits.endIndex...]
        return (value, rest.first == UInt8(ascii: ";") ? rest.dropFirst() : rest)
    }

    private static func named(_ text: ArraySlice<UInt8>, inAttribute: Bool) -> Match? {
        let name = text.prefix(32).prefix { isalnum(Int32($0)) != 0 }
        let rest = text[name.endIndex...]
        if rest.first == UInt8(ascii: ";"), let value = value(of: name) {
            return (value, rest.dropFirst())
        }
        guard let count = legacyNames.first(where: { name.starts(with: $0.utf8) })?.count else {
            return nil
        }
        // The query of a URL, as in `?a=1&copy=2`, contains no references.
        if inAttribute, name.count > count || rest.first == UInt8(ascii: "=") { return nil }
        return value(of: name.prefix(count)).map { ($0, text.dropFirst(count)) }
    }

    private static func value(of name: ArraySlice<UInt8>) -> String? {
        let reference = "&\(String(decoding: name, as: UTF8.self));"
        let result = WMD_reference(reference)
        defer { free(result) }
        let value = String(cString: result)
        return value == reference ? nil : value
    }
}
