import HTTPService

/// The response headers for uploaded files, which prevent a browser from treating a file as a page
/// of this server.
enum MediaHeaders {
    /// The types that may be displayed inline (Client-Server API, "Serving inline content"). All
    /// others are attachments.
    private static let inlineTypes: Set<String> = [
        "text/css", "text/plain", "text/csv", "application/json", "application/ld+json",
        "image/jpeg", "image/gif", "image/png", "image/apng", "image/webp", "image/avif",
        "video/mp4", "video/webm", "video/ogg", "video/quicktime", "audio/mp4", "audio/webm",
        "audio/aac", "audio/mpeg", "audio/ogg", "audio/wave", "audio/wav", "audio/x-wav",
        "audio/x-pn-wav", "audio/flac", "audio/x-flac",
    ]

    private static let fixed = [
        HTTPHeader("X-Content-Type-Options", "nosniff"),
        HTTPHeader(
            "Content-Security-Policy",
            "sandbox; default-src 'none'; script-src 'none'; plugin-types application/pdf; "
                + "style-src 'unsafe-inline'; object-src 'self';"
        ),
        HTTPHeader("Cross-Origin-Resource-Policy", "cross-origin"),
        HTTPHeader("Cache-Control", "private, max-age=86400"),
    ]

    static func all(type: String, name: String) -> [HTTPHeader] {
        [
            HTTPHeader("Content-Type", type.isEmpty ? "application/octet-stream" : type),
            HTTPHeader("Content-Disposition", disposition(type: type, name: name)),
        ] + fixed
    }

    static func disposition(type: String, name: String) -> String {
        let essence = type.prefix { $0 != ";" }.lowercased().filter { $0 != " " }
        // If the header lists several types, browsers use the last one.
        let isOne = !type.utf8.drop { $0 != UInt8(ascii: ",") }.contains(UInt8(ascii: "/"))
        let disposition = isOne && inlineTypes.contains(essence) ? "inline" : "attachment"
        guard !name.isEmpty else { return disposition }
        let isPlain = name.utf8.allSatisfy { byte in
            0x20..<0x7f ~= byte && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "\\")
        }
        if isPlain { return "\(disposition); filename=\"\(name)\"" }
        // RFC 8187: everything else is percent-encoded UTF-8.
        let digits = Array("0123456789ABCDEF".utf8)
        var encoded: [UInt8] = []
        for byte in name.utf8 {
            let isAlphanumeric = 0x41...0x5a ~= byte || 0x61...0x7a ~= byte || 0x30...0x39 ~= byte
            if isAlphanumeric || "-._~".utf8.contains(byte) {
                encoded.append(byte)
            } else {
                encoded += [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return "\(disposition); filename*=utf-8''\(String(decoding: encoded, as: UTF8.self))"
    }
}
