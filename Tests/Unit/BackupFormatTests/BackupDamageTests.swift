import BackupFormat
import Encryption
import Foundation
import Primitives
import TestLiterals
import Testing

/// Tests the detection of damaged and stray files among the small files of a target.
@Suite("Damage in a backup target")
final class BackupDamageTests {
    private let path = NSTemporaryDirectory() + "/damage-\(UUID().uuidString)"
    private let signer = BackupSigner(SecretKey([UInt8](repeating: 2, count: 32)))
    private let id = [UInt8](1...16)
    private let target: BackupTarget
    private let older: BackupManifest
    private let newest: BackupManifest

    init() throws {
        target = BackupTarget(DirectoryStorage(path))
        var manifest = try BackupManifest.example()
        manifest.addBase(at: 1_000)
        older = manifest
        manifest.number += 1
        newest = manifest
        _ = try target.prepare(id: id)
        for one in [older, newest] { try target.write(one, signedBy: signer) }
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    private func read(isStrict: Bool = true) throws -> BackupManifest? {
        try target.newestManifest(signedBy: signer.trust, isStrict: isStrict)
    }

    private func damaged() throws -> [String] {
        try target.damagedManifests(upTo: newest, signedBy: signer.trust)
    }

    @Test("Stray files and directories are ignored")
    func strayEntries() throws {
        try target.storage.prepare(["manifests/@eaDir", "manifests/x.part", "media/@eaDir"])
        for name in ["manifests/Thumbs.db", "manifests/9-9", "media/Thumbs.db", "log/Thumbs.db"] {
            try target.storage.write([1], as: name)
        }
        try target.storage.removeLeftovers(in: ["manifests"])
        #expect(try read() == newest)
        #expect(try damaged().isEmpty)
        #expect(try target.media().isEmpty)
        #expect(try target.unlisted(by: newest).isEmpty)
    }

    @Test("The copy replaces a newest manifest that is missing or corrupt")
    func manifestCopy() throws {
        let name = BackupTarget.name(of: newest)
        try target.storage.remove(name)
        #expect(try read() == newest)
        #expect(try damaged() == [name])
        try target.storage.write([1], as: name)
        #expect(try read() == newest)
        #expect(try damaged() == [name])

        try target.storage.write([1], as: BackupTarget.manifestCopy)
        #expect(throws: ArchiveError.self) { try self.read() }
        #expect(try read(isStrict: false) == older)
    }

    @Test("A manifest without a copy is rebuilt from its parity")
    func manifestParity() throws {
        var latest = newest
        latest.number += 1
        try target.write(latest, signedBy: signer, withCopy: false)
        let name = BackupTarget.name(of: latest)
        #expect(try read() == latest && target.rebuiltFiles.isEmpty)
        var bytes = try #require(try target.storage.read(name))
        bytes[bytes.count / 2] ^= 1
        try target.storage.write(bytes, as: name)
        #expect(try read() == latest && target.rebuiltFiles == [name])
        try target.storage.remove(name)
        #expect(try read() == latest)
        #expect(try target.damagedManifests(upTo: latest, signedBy: signer.trust) == [name])

        // The signature rejects a parity file that is consistent with other contents.
        try target.storage.write(bytes, as: name)
        try target.storage.write(Parity.encode(bytes), as: name + Parity.suffix)
        #expect(throws: ArchiveError.self) { try self.read() }
        #expect(try read(isStrict: false) == newest)
    }

    @Test("An invalid parity file without a manifest does not hide the earlier manifests")
    func strayParity() throws {
        var later = newest
        later.number += 1
        try target.storage.write([1], as: BackupTarget.name(of: later) + Parity.suffix)
        #expect(try read(isStrict: false) == newest)
    }

    @Test("An old manifest is deleted with its parity, which does not count as a manifest")
    func oldManifestParity() throws {
        var latest = newest
        var names: [String] = []
        for _ in 0...BackupTarget.retainedManifests {
            latest.number += 1
            names.append(BackupTarget.name(of: latest))
            try target.write(latest, signedBy: signer, withCopy: false)
        }
        try target.inquire(after: latest)
        let expected =
            [older, newest].map(BackupTarget.name(of:)) + [names[0], names[0] + Parity.suffix]
        #expect(try target.oldManifests(before: latest, onlyOwnEra: false).sorted() == expected)
    }

    @Test("A corrupt or missing ID is repaired, but not the ID from a takeover")
    func identity() throws {
        func repair() throws -> Bool {
            try target.repairIdentity(id, lineage: [], signedBy: signer.trust)
        }
        try target.take(over: [0] + id.dropFirst())
        #expect(try repair())
        try target.storage.remove(BackupTarget.identity)
        #expect(try repair())
        try target.check(id: id)

        try target.take(over: [UInt8](101...116))
        #expect(try !repair())
        let unmounted = BackupTarget(DirectoryStorage(path + "/empty"))
        #expect(try !unmounted.repairIdentity(id, lineage: [], signedBy: signer.trust))
    }

    @Test("A manifest of a higher feature level is refused, and no earlier manifest replaces it")
    func higherLevel() throws {
        var manifest = newest
        manifest.number += 1
        manifest.state.level = FeatureLevel(.max)
        try target.write(manifest, signedBy: signer)
        let error = try #require(throws: ArchiveError.self) {
            try target.newestManifest(signedBy: signer.trust)
        }
        #expect(ArchiveError.versionCode(of: error) == .backupVersion)
    }

    @Test("A list of destroyed keys that is older than the key set is not used")
    func erasedKeys() throws {
        let ids = RangeSet<UInt64>([4..<5, 1 << 50..<(1 << 50) + 3])
        try target.writeErasedKeys(ids, keySet: 1, signedBy: signer)
        #expect(try target.erasedKeys(of: newest, signedBy: signer.trust) == ids)
        var later = newest
        later.keys = BackupChain(.keys, from: 2)
        #expect(try target.erasedKeys(of: later, signedBy: signer.trust) == nil)
    }

    @Test("A lost object counts as damage until a base backup supersedes it")
    func lostObject() throws {
        var manifest = newest
        let object = try #require(manifest.merged.objects.first)
        manifest.check.markLost(object)
        #expect(manifest.damagedObjects == [object])
        #expect(try BackupManifest(manifest.signed(by: signer), signedBy: nil) == manifest)

        manifest.addBase(at: 2_000)
        manifest.check.forgetObjects(outside: manifest.chains)
        #expect(manifest.damagedObjects.isEmpty)
        #expect(manifest.check.lostCount == 1)
        manifest.merged.removeObjects(before: 2)
        manifest.check.forgetObjects(outside: manifest.chains)
        #expect(manifest.check.lostCount == 0)
    }
}
