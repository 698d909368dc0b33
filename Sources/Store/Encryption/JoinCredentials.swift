internal import Primitives

/// The rules that end all join tokens and the join secret when server keys are compromised.
///
/// From then on, a credential must be bound to the oldest generation that is not compromised. No
/// list of revoked credentials exists, so a restore cannot bring one back. Routine rotations end
/// no credential.
package struct JoinCredentials: Sendable {
    /// The value to which credentials are bound, or nil if no generation was ever compromised.
    private let binding: KeyFingerprint?

    /// Returns nil if this node does not have a generation that can be trusted yet.
    package init?(_ generations: [ServerKeyGeneration]) {
        guard let trusted = generations.trusted.first else { return nil }
        binding = trusted.number == 0 ? nil : trusted.secret.fingerprint
    }

    private var suffix: String { binding.map { "-\($0)" } ?? "" }

    /// Returns the hash under which the secret of a join token is stored.
    package func hash(ofToken secret: [UInt8]) -> [UInt8] {
        Cipher.sha256(secret + (binding?.bytes ?? []))
    }

    /// Returns a new join secret. `random` must return cryptographically secure bytes.
    package func makeJoinSecret(random: (Int) -> [UInt8]) -> String {
        hexadecimal(random(SecretKey.count)) + suffix
    }

    /// Returns whether the join secret in this node's own configuration may still admit nodes.
    package func isCurrent(joinSecret: String) -> Bool { joinSecret.hasSuffix(suffix) }
}
