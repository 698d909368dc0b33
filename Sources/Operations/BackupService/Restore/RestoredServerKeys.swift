import BackupFormat
import Encryption
import KeyFiles
import MultiRaft

/// The check that a restore does not make stolen server keys valid again.
///
/// A restore uses the newest keys of its source at every restore point. A snapshot, or a target that
/// was stopped or rolled back, can still predate the rotation. Only the recovery file shows that.
struct RestoredServerKeys {
    var stolenSigners: Set<BackupSigner.PublicKey> = []
    /// Whether the source trusts a generation that a thief has.
    var areStolen = false
    /// The signers of the first generation and of each one that followed a compromise.
    private var anchors: [BackupSigner.PublicKey] = []
    private var lastGeneration: UInt32 = 0
    /// The secret of the newest generation.
    private var newestSecret: SecretKey?

    /// Returns backup keys that encrypt credentials for the restored node.
    func backupKeys() throws -> BackupKeys {
        guard let secret = newestSecret else {
            throw ArchiveError.corrupt("the server keys are missing")
        }
        return try BackupKeys([.init(number: lastGeneration, secret: secret, isCompromised: false)])
    }

    /// Processes the next key, in the order of the IDs.
    mutating func record(_ key: SnapshotKey) throws {
        guard let live = key.live else { return }
        if live.kind.isServerKeyGeneration { lastGeneration = max(lastGeneration, live.epoch) }
        if key.id == ServerSecret.tokenMAC.rawValue || live.kind.isServerKeyGeneration {
            newestSecret = live.secret
        }
        // A thief who has any trusted generation also has the oldest one.
        if key.id == ServerSecret.tokenMAC.rawValue || live.kind == .serverAfterCompromise {
            let anchor = try BackupSigner(live.secret).publicKey
            anchors.append(anchor)
            areStolen = stolenSigners.contains(anchor)
        }
    }

    /// Returns whether the keys of the source show that a thief has `signer`.
    func isCompromised(_ signer: BackupSigner.PublicKey) -> Bool {
        anchors.dropLast().contains(signer)
    }

    /// Returns a new generation that marks all others as compromised.
    mutating func replacement(id: UInt64) -> SnapshotKey {
        let secret = SecretKey(drawnBy: Entropy.bytes)
        newestSecret = secret
        return SnapshotKey(
            id: id,
            live: .init(kind: .serverAfterCompromise, epoch: lastGeneration + 1, secret: secret)
        )
    }
}
