package import Primitives

extension NamedKey {
    package var algorithm: ByteString { Self.algorithm(of: name) }
    package static func algorithm(of name: ByteString) -> ByteString {
        ByteString(String(decoding: name.utf8.prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self))
    }
}
