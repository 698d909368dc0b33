package import Encryption
import Platform

/// The rule by which a reader decides that the cluster wrote a file of a backup.
package struct BackupTrust: Sendable {
    /// The keys whose signatures and endorsements are valid.
    package var signers: [BackupSigner.PublicKey]
    /// The hashes of signed messages that are valid whichever key has signed them.
    package let pins: Set<Digest>
    private let pinUse = Shared(false)

    package init(_ signers: [BackupSigner.PublicKey], pins: Set<Digest> = []) {
        self.signers = signers
        self.pins = pins
    }

    /// Whether this value or a copy of it has accepted a message only because it is pinned.
    var hasUsedPin: Bool { pinUse.withLock { $0 } }

    func isSignature(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        if signers.contains(where: { $0.isSignature(signature, of: message) }) { return true }
        guard pins.contains(Digest(of: message)) else { return false }
        pinUse.withLock { $0 = true }
        return true
    }
}
