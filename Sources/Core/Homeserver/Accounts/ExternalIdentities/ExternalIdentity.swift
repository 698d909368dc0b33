import Primitives

/// A user's identity in an external system: an OIDC provider or an LDAP directory.
///
/// The subject is an identifier that never changes and is never reassigned. User names and email
/// addresses are unsuitable, because they can pass to another user.
package struct ExternalIdentity: Sendable, Hashable {
    /// The name of the external system in the configuration.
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
