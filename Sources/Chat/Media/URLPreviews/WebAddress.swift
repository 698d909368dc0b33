import CICU
package import Primitives

/// A resolver for URLs as they appear in messages, redirects and web pages.
///
/// - SeeAlso: RFC 3986, section 5.
package enum WebAddress {
    private static let slash = UInt8(ascii: "/")
    private static let questionMark = UInt8(ascii: "?")
    private static let colon = UInt8(ascii: ":")

    /// Returns the HTTP or HTTPS URL that `reference` denotes, in ASCII and without its fragment.
    ///
    /// Returns nil for other schemes, for a URL with user information, and for a URL that is longer
    /// than 2,048 bytes.
    ///
    /// - Parameter base: The URL against which a relative reference is resolved.
    package static func resolve(_ reference: String, against base: NetworkURL? = nil) -> NetworkURL?
    {
        var rest = Array(reference.utf8.prefix { $0 != UInt8(ascii: "#") }).drop { $0 <= 0x20 }
        while let last = rest.last, last <= 0x20 { rest.removeLast() }
        guard rest.count <= NetworkURL.bytesMax else { return nil }
        var scheme = base.map { $0.isSecure ? "https" : "http" }
        let firstSegment = rest.prefix { $0 != slash && $0 != questionMark }
        if let end = firstSegment.firstIndex(of: colon) {
            scheme = String(decoding: rest[..<end], as: UTF8.self).lowercased()
            rest = rest[(end + 1)...]
            guard rest.starts(with: "//".utf8) else { return nil }
        }
        if rest.starts(with: "//".utf8) {
            let authority = rest.dropFirst(2).prefix { $0 != slash && $0 != questionMark }
            guard let scheme, let authority = ascii(authority: authority)
            else { return nil }
            let target = rest.dropFirst(2).drop { $0 != slash && $0 != questionMark }
            return NetworkURL("\(scheme)://\(authority)\(normalized(target))")
        }
        guard let base, let first = rest.first else { return base }
        var prefix = Array(base.path.utf8.prefix { $0 != questionMark })
        if first == slash {
            prefix = []
        } else if first != questionMark {
            while let last = prefix.last, last != slash { prefix.removeLast() }
        }
        return NetworkURL(base.origin + normalized((prefix + rest)[...]))
    }

    /// Converts the host to lower case, or to Punycode if it is an internationalized name.
    private static func ascii(authority: ArraySlice<UInt8>) -> String? {
        if authority.allSatisfy({ $0 < 0x80 }) {
            return String(decoding: authority, as: UTF8.self).lowercased()
        }
        let host = Array(authority.prefix { $0 != colon })
        var result = [UInt8](repeating: 0, count: 256)
        let count = WICU_domain_to_ascii(host, Int32(host.count), &result, 256)
        guard count > 0 else { return nil }
        let bytes = result[..<Int(count)] + authority.dropFirst(host.count)
        // The conversion maps some characters to URL delimiters, such as a full-width slash.
        guard !bytes.contains(slash) else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Removes the dot segments of an absolute or empty path, and percent-encodes the path and the
    /// query.
    private static func normalized(_ target: ArraySlice<UInt8>) -> String {
        let path = target.prefix { $0 != questionMark }
        let segments = path.dropFirst().split(separator: slash, omittingEmptySubsequences: false)
        var kept: [ArraySlice<UInt8>] = []
        for (index, segment) in segments.enumerated() {
            let isParent = segment.elementsEqual("..".utf8)
            if isParent { _ = kept.popLast() }
            if !isParent, !segment.elementsEqual(".".utf8) {
                kept.append(segment)
            } else if index == segments.count - 1 {
                kept.append([])
            }
        }
        var text = "/"
        for byte in Array(kept.joined(separator: [slash])) + target.dropFirst(path.count) {
            if byte > 0x20, byte < 0x7F, !"\"<>\\".utf8.contains(byte) {
                text.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                text += (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
            }
        }
        return text
    }
}
