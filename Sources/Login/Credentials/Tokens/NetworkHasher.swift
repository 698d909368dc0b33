package import Encryption

/// A keyed hash that derives pseudonyms for the networks from which users log in, so that stored
/// logins do not reveal their location.
package struct NetworkHasher: Sendable {
    private let key: SecretKey

    package init(key: SecretKey) { self.key = key.expanded(for: .loginNetwork) }

    /// Returns the pseudonym of a network, which is never 0.
    package func name(of network: String) -> UInt64 {
        let mac = Cipher.hmacSHA256(key: key, Array(network.utf8))
        return max(1, mac.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
    }
}
