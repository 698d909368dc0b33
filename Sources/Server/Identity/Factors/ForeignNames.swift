package import Encryption
import Primitives

/// Names for people of other systems: an account is found by one, and it tells nobody whose it is.
package struct ForeignNames: Sendable {
    private let key: SecretKey

    package init(key: SecretKey) { self.key = key.expanded(for: .externalIdentity) }

    package func name(of subject: String, at provider: String) -> String {
        let mac = Cipher.hmacSHA256(key: key, Array(provider.utf8) + [0] + Array(subject.utf8))
        return Base64.encode(mac, urlSafe: true)
    }
}
