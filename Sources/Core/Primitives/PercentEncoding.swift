/// Percent-encoding for URL components (RFC 3986).
package enum PercentEncoding {
    package static func encode(_ text: String) -> String {
        let digits = Array("0123456789ABCDEF".utf8)
        var bytes: [UInt8] = []
        for byte in text.utf8 {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."),
                UInt8(ascii: "_"), UInt8(ascii: "~"):
                bytes.append(byte)
            default:
                bytes += [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Encodes fields as `application/x-www-form-urlencoded`.
    package static func form(_ fields: [(name: String, value: String)]) -> String {
        fields.map { "\($0.name)=\(encode($0.value))" }.joined(separator: "&")
    }

    /// Returns the URL with `parameters` appended to its query or fragment.
    package static func add(
        _ parameters: [(name: String, value: String)],
        to address: String,
        inFragment isFragment: Bool = false
    ) -> String {
        address + (isFragment ? "#" : address.contains("?") ? "&" : "?") + form(parameters)
    }
}
