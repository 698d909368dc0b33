import Primitives

/// Who somebody is in another system: a provider of logins, or a directory. By a name that never changes there and
/// is never given to others; what people are called, and their addresses, may be somebody else's tomorrow.
package struct ForeignIdentity: Sendable, Hashable {
    /// As the configuration names the other system.
    package var provider: String
    package var subject: String
    package init(provider: String, subject: String) {
        self.provider = provider
        self.subject = subject
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(provider)
        writer.string(subject)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        provider = try reader.string()
        subject = try reader.string()
    }
}
