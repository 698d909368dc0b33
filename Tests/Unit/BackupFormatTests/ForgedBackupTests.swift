import BackupFormat
import Encryption
import Foundation
import Primitives
import TestLiterals
import Testing

/// Tests a target to which a thief with the first server key generation can write.
@Suite("Forged backups")
final class ForgedBackupTests {
    private let path = NSTemporaryDirectory() + "/forged-\(UUID().uuidString)"
    private let key: RecoveryKey
    private let thief: BackupKeys
    private let current: BackupKeys
    private let target: BackupTarget
    private var manifest: BackupManifest

    init() throws {
        key = try RecoveryKey()
        thief = try .example(1)
        current = try .example(2, stolen: 1)
        target = BackupTarget(DirectoryStorage(path))
        manifest = try BackupManifest.example()
        manifest.recipient = try key.recipient.fingerprint
        manifest.ends = [:]
        _ = try target.prepare(id: [1])
        try addBase(at: 1_000, by: thief)
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    private func write(_ object: BackupObject, mebibytes: Int = 0, by keys: BackupKeys) throws {
        var archive = try ArchiveWriter(
            "\(path)/\(object.name)",
            as: object.signedName,
            for: key.recipient,
            and: keys.recordsKey,
            signedBy: keys.signer
        )
        let frame = [UInt8](repeating: 1, count: 1 << 20)
        for _ in 0..<mebibytes { try archive.write(frame) }
        try archive.finish(BackupObjectSummary().encoded)
    }

    private func addBase(at time: WallTime, by keys: BackupKeys) throws {
        manifest.addBase(at: time)
        manifest.number += 1
        for object in try BackupReadPlan(manifest, at: nil).objects { try write(object, by: keys) }
        try target.write(manifest, signedBy: keys.signer)
    }

    private func reissued(isActive: Bool) throws -> ArchiveCredentials {
        let pins = try target.pins(
            replacing: thief.trusted,
            with: current.anchor,
            key: key,
            isActive: isActive
        )
        return ArchiveCredentials(
            .recovery(key),
            signer: BackupTrust([current.anchor], pins: pins ?? [])
        )
    }

    /// Reads the target with a reissued recovery file.
    private func restore(
        isActive: Bool = true,
        at time: WallTime? = nil,
        tolerating tolerance: DamageTolerance = .strict,
        avoiding damaged: [BackupObject] = []
    ) throws -> BackupReader {
        var reader = try BackupReader(
            target,
            with: reissued(isActive: isActive),
            at: time,
            tolerating: tolerance,
            avoiding: Set(damaged)
        )
        while try reader.next() != nil {}
        return reader
    }

    @Test("A stalled target is pinned only after its backup has been stopped")
    func stalled() throws {
        #expect(throws: ArchiveError.self) { try self.reissued(isActive: true) }
        #expect(try restore(isActive: false).hasStolenSignature)
    }

    @Test("A pinned base backup restores its own time, but replaces a later one only as a loss")
    func fallback() throws {
        try addBase(at: 5_000, by: current)
        let deleted = manifest.bases[1].chain.objects
        let newest = try restore()
        #expect(!newest.hasStolenSignature)
        let earlier = try restore(at: 2_000, avoiding: deleted)
        #expect(earlier.hasStolenSignature && earlier.loss.isEmpty)
        #expect(throws: ArchiveError.self) { try self.restore(avoiding: deleted) }
        let accepted = try restore(tolerating: .dataLoss, avoiding: deleted)
        #expect(accepted.hasStolenSignature && !accepted.loss.isEmpty)
    }

    @Test("A forged timeline does not cover the times after its manifest was taken over")
    func futureBranch() throws {
        manifest.branch(at: .init(), restoredAt: 9_000, lineage: [])
        manifest.limitTimes(to: 4_000)
        manifest.addBase(at: 5_000)
        let plan = try BackupReadPlan(manifest, at: HybridTimestamp(milliseconds: 5_200))
        #expect(!plan.isSuperseded)
    }

    @Test("An object that is too large to hold unverified is returned only if it is genuine")
    func largeObject() throws {
        let object = manifest.keys.next(by: .init(term: 1, id: 1))
        try write(object, mebibytes: 65, by: thief)
        let count = try target.read(object, with: thief.credentials(thief.trusted)).frames.count
        #expect(count == 65)
        let credentials = current.credentials(current.trusted)
        #expect(throws: ArchiveError.self) {
            try self.target.read(object, with: credentials).byteCount
        }
    }
}
