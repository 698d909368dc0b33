package import Encryption

/// A key that has one value for each server key generation. It follows rotations as they happen,
/// and never uses a compromised generation.
package struct RotatingKey: Sendable {
    private let generations: @Sendable () -> [ServerKeyGeneration]
    private let placeholder: ServerKeyGeneration
    private var derive: @Sendable (SecretKey) -> SecretKey = { $0 }

    /// Creates a key whose values are the secrets of the generations.
    ///
    /// - Parameter placeholder: A random key. It is used while a node knows of a compromise but has
    ///   not yet received the new generation, so that the node accepts no earlier credential.
    /// - Parameter generations: Returns the generations, oldest first.
    package init(
        placeholder: SecretKey,
        generations: @escaping @Sendable () -> [ServerKeyGeneration]
    ) {
        self.placeholder = ServerKeyGeneration(
            number: .max,
            secret: placeholder,
            isCompromised: false
        )
        self.generations = generations
    }

    /// Creates a key that never rotates.
    package init(fixed key: SecretKey) {
        self.init(placeholder: key) {
            [ServerKeyGeneration(number: 0, secret: key, isCompromised: false)]
        }
    }

    /// Derives a key from each value, as `SecretKey.expanded` does.
    package func expanded(for label: KeyDerivationLabel, number: UInt64? = nil) -> Self {
        var key = self
        key.derive = { [derive] in derive($0).expanded(for: label, number: number) }
        return key
    }

    /// The value with which to encrypt or sign.
    package var newest: SecretKey {
        derive((generations().trusted.last ?? placeholder).secret)
    }

    /// The values with which to decrypt or verify, newest first. They are derived on demand.
    package var accepted: some Sequence<SecretKey> {
        let trusted: [ServerKeyGeneration] = generations().trusted.reversed()
        return trusted.lazy.map { [derive] in derive($0.secret) }
    }

    /// The oldest accepted value and its generation. It changes only after a compromise, so it
    /// suits stored MACs, which the server cannot compute again with a new key.
    package var oldest: (generation: UInt32, key: SecretKey) {
        let generation = generations().trusted.first ?? placeholder
        return (generation.number, derive(generation.secret))
    }
}
