package import Primitives

/// A public key with the name that its device gave it, such as `signed_curve25519:AAAAHg`.
package struct NamedKey: Hashable, Sendable {
    package var name: ByteString
    /// The canonical JSON that a claim returns.
    package var content: [UInt8]
    package init(name: ByteString, content: [UInt8]) {
        self.name = name
        self.content = content
    }

    package var algorithm: ByteString { Self.algorithm(of: name) }
    package static func algorithm(of name: ByteString) -> ByteString {
        ByteString(String(decoding: name.utf8.prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self))
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.blob(content)
    }
    init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        content = Array(try reader.blob())
    }
}

extension ByteWriter {
    mutating func keys(_ keys: [NamedKey]) {
        varint(keys.count)
        for key in keys { key.encode(into: &self) }
    }
}

extension ByteReader {
    mutating func keys() throws(DecodeError) -> [NamedKey] {
        try list(limit: UploadKeys.oneTimeMax) { reader throws(DecodeError) in
            try NamedKey(from: &reader)
        }
    }
}
