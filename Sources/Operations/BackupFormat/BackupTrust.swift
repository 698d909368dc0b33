package import Encryption

/// The rule by which a reader decides that the cluster wrote a file of a backup.
package struct BackupTrust: Sendable {
    /// The keys whose signatures and endorsements are valid.
    package var signers: [BackupSigner.PublicKey]
    /// The hashes of signed messages that are valid whichever key has signed them.
    package var pins: Set<Digest>

    package init(_ signers: [BackupSigner.PublicKey], pins: Set<Digest> = []) {
        self.signers = signers
        self.pins = pins
    }

    func isSignature(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        pins.contains(Digest(of: message))
            || signers.contains { $0.isSignature(signature, of: message) }
    }
}
