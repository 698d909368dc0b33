import BackupFormat
import Encryption
import KeyFiles
import MultiRaft

/// The check that a restore does not make stolen server keys valid again.
///
/// A restore uses the newest keys of its source at every restore point. A snapshot, or a target that
/// was stopped or rolled back, can still predate the rotation. Only the recovery file shows that.
/// A thief who can sign the source can also put any keys into it.
struct RestoredServerKeys {
    /// Whether a thief can have written a part of the source, whatever its keys show.
    var mayBeForged = false
    /// The signer that the recovery file trusts.
    private let signer: BackupSigner.PublicKey?
    /// The signers that a thief has, according to the recovery file or the source.
    private var stolen: Set<BackupSigner.PublicKey>
    /// The signer of the oldest generation that the source trusts.
    private var anchor: BackupSigner.PublicKey?
    private var lastGeneration: UInt32 = 0
    /// The secret of the newest generation.
    private var newestSecret: SecretKey?

    init(signer: BackupSigner.PublicKey? = nil, stolen: Set<BackupSigner.PublicKey> = []) {
        self.signer = signer
        self.stolen = stolen
    }

    /// Whether a thief may have the keys of the source, so that the restore must replace them.
    var areStolen: Bool {
        mayBeForged || !stolen.isDisjoint(with: [signer, anchor].compactMap { $0 })
    }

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
            if let anchor { stolen.insert(anchor) }
            anchor = try BackupSigner(live.secret).publicKey
        }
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
