package import Encryption
import Primitives

/// A keyed hash that derives pseudonyms for external identities. A pseudonym is used to look up an
/// account and does not reveal the identity.
package struct ExternalIdentityHasher: Sendable {
    private let key: SecretKey

    package init(key: SecretKey) { self.key = key.expanded(for: .externalIdentity) }

    package func name(of subject: String, at provider: String) -> String {
        let mac = Cipher.hmacSHA256(key: key, Array(provider.utf8) + [0] + Array(subject.utf8))
        return Base64.encode(mac, urlSafe: true)
    }
}
