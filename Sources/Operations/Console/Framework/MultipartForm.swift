import AdminProtocol
import HTTPService
import Primitives

/// Reads the forms that upload a text file (RFC 7578).
extension HTTPRequest {
    private static let partsMax = 16

    /// The boundary between the parts of the body, or nil if the body is not a multipart form.
    var formBoundary: Substring? {
        let prefix = "multipart/form-data; boundary="
        guard let type = header("content-type"), type.hasPrefix(prefix) else { return nil }
        return type.dropFirst(prefix.count)
    }

    /// Returns the first fields of a multipart form. The value of a file is its decoded text, or
    /// Base64 for the field `image`.
    func multipartItems(boundary: Substring) -> [(name: String, value: String)] {
        let delimiter = Array("\r\n--\(boundary)".utf8)
        var rest = body.dropFirst(delimiter.count)
        var items: [(name: String, value: String)] = []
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
        while items.count < Self.partsMax, let head = read(until: Array("\r\n\r\n".utf8)),
            let content = read(until: delimiter)
        {
            let name = head.drop { $0 != 0x22 }.dropFirst().prefix(64).prefix { $0 != 0x22 }
            let isImage = name.elementsEqual("image".utf8)
            let value = isImage ? Base64.padded(content) : CSVReader.text(of: Array(content))
            guard !CombiningMarks.exceedLimit(in: Array(value.utf8)[...]) else { return [] }
            items.append((String(decoding: name, as: UTF8.self), value))
        }
        return items
    }
}
