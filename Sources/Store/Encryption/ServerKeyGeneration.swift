/// One generation of the cluster's server keys. Every rotating key is derived from the secret of a
/// generation with a `KeyDerivationLabel`.
package struct ServerKeyGeneration: Sendable {
    /// Counts from 0, which is the generation that the cluster was created with.
    package let number: UInt32
    package let secret: SecretKey
    /// Whether an attacker may know the secret. Such a generation still decrypts stored data, but
    /// must authenticate nothing.
    package let isCompromised: Bool

    package init(number: UInt32, secret: SecretKey, isCompromised: Bool) {
        self.number = number
        self.secret = secret
        self.isCompromised = isCompromised
    }
}

/// The selection of generations from a list that is ordered from oldest to newest.
extension [ServerKeyGeneration] {
    /// The generations that may only decrypt stored data.
    package var compromised: ArraySlice<Element> { prefix { $0.isCompromised } }

    /// The generations that may authenticate. The last one encrypts and signs. The first one changes
    /// only after a compromise. There are none while a node knows of a compromise but lacks the new
    /// secret.
    package var trusted: ArraySlice<Element> { drop { $0.isCompromised } }
}

extension SecretKey {
    /// Derives the key that replaces this stored key in a server key generation.
    ///
    /// The result depends on both secrets. A past holder of this key cannot derive it, and
    /// destroying this key destroys it in every generation.
    package func bound(toGeneration secret: SecretKey) -> SecretKey {
        extract(salt: secret.expanded(for: .contentGeneration), from: self)
    }
}
