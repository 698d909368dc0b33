import BackupFormat
import Encryption
import Testing

/// Tests which signatures and ciphertexts stay valid when the server keys rotate.
@Suite("Backup keys")
struct BackupKeysTests {
    private func keys(_ count: UInt8, stolen: UInt8 = 0) throws -> BackupKeys {
        try .example(count, stolen: stolen)
    }

    private func isValid(_ manifest: [UInt8], for trust: BackupTrust) -> Bool {
        (try? BackupManifest(manifest, signedBy: trust)) != nil
    }

    @Test("A routine rotation changes the signer, and the first recovery file accepts it")
    func routine() throws {
        let (first, third) = (try keys(1), try keys(3))
        #expect(try third.signer.publicKey != first.anchor)
        let bytes = try BackupManifest.example().signed(by: third.signer)
        #expect(isValid(bytes, for: first.trusted))
        for index in bytes.indices.suffix(170) {
            var changed = bytes
            changed[index] ^= 1
            #expect(!isValid(changed, for: first.trusted))
        }
        #expect(
            SignedReport.isGenuine(
                try SignedReport.sign("Text\n", by: third.signer),
                of: first.trusted
            )
        )
    }

    @Test("After a compromise, a stolen signer is valid only for pinned manifests")
    func compromise() throws {
        let current = try keys(4, stolen: 2)
        var manifest = try BackupManifest.example()
        let earlier = try manifest.signed(by: keys(1).signer)
        let pin = Digest(of: Array(earlier.dropLast(BackupSigner.signatureCount)))
        let trust = BackupTrust([current.anchor], pins: [pin])
        #expect(isValid(earlier, for: trust) && !isValid(earlier, for: current.trusted))
        manifest.number += 1
        #expect(isValid(try manifest.signed(by: current.signer), for: trust))
        for thief in [try keys(1), try keys(2)] {
            #expect(!isValid(try manifest.signed(by: thief.signer), for: trust))
        }
    }

    @Test("Earlier credentials of a target stay readable, and a thief cannot read later ones")
    func credentials() throws {
        let (thief, current) = (try keys(1), try keys(2, stolen: 1))
        #expect(try current.open(access: thief.seal(access: "old")) == "old")
        #expect(throws: ArchiveError.self) { try thief.open(access: current.seal(access: "new")) }
    }

    @Test("A node that has only compromised generations has no backup keys")
    func allStolen() {
        #expect(throws: ArchiveError.self) { try keys(2, stolen: 2) }
    }
}

extension BackupKeys {
    /// Returns the keys of `count` generations, of which the first `stolen` are compromised.
    static func example(_ count: UInt8, stolen: UInt8 = 0) throws -> BackupKeys {
        try BackupKeys(
            (0..<count).map {
                let secret = SecretKey([UInt8](repeating: $0, count: 32))
                return .init(number: UInt32($0), secret: secret, isCompromised: $0 < stolen)
            }
        )
    }
}

extension BackupSigner {
    var trust: BackupTrust { get throws { BackupTrust([try publicKey]) } }
}
