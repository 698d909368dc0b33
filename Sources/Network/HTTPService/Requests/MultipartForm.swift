/// The first fields of a body of the type `multipart/form-data` (RFC 7578).
package struct MultipartForm {
    private static let partsMax = 16
    private static let nameBytesMax = 64

    package private(set) var parts: [(name: String, content: ArraySlice<UInt8>)] = []

    /// Returns nil if `contentType` is not that of a multipart form.
    package init?(_ body: [UInt8], contentType: String?) {
        guard let contentType, contentType.lowercased().hasPrefix("multipart/form-data"),
            let boundary = Self.parameter("boundary=", in: Array(contentType.utf8)[...])
        else { return nil }
        let delimiter = Array("\r\n--".utf8) + boundary
        var rest = body.dropFirst(delimiter.count)
        // The boundary contains no line break, so the searches take linear time.
        func read(until end: [UInt8]) -> ArraySlice<UInt8>? {
            let bytes = rest
            let found = bytes.indices.first {
                bytes[$0] == end[0] && bytes[$0...].starts(with: end)
            }
            guard let found else { return nil }
            rest = bytes[(found + end.count)...]
            return bytes[..<found]
        }
        while parts.count < Self.partsMax, let head = read(until: Array("\r\n\r\n".utf8)),
            let content = read(until: delimiter)
        {
            let name = Self.parameter("name=", in: head.prefix(1_024)) ?? []
            parts.append((String(decoding: name.prefix(Self.nameBytesMax), as: UTF8.self), content))
        }
    }

    /// Returns the value of a header's parameter, which may be quoted.
    private static func parameter(_ prefix: String, in header: ArraySlice<UInt8>) -> [UInt8]? {
        let items = header.split { ";\r".utf8.contains($0) }.map { $0.drop { $0 == 0x20 } }
        let item = items.first { $0.starts(with: prefix.utf8) }
        return item?.dropFirst(prefix.count).filter { $0 != UInt8(ascii: "\"") }
    }
}
