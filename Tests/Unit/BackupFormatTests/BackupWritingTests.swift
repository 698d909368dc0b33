import BackupFormat
import Encryption
import Foundation
import Primitives
import TestLiterals
import Testing

/// Tests the files that a target has in addition to those that its manifest lists.
@Suite("Second copies and unfinished base backups")
final class BackupWritingTests {
    private let path = NSTemporaryDirectory() + "/writing-\(UUID().uuidString)"
    private let term = BackupManifest.firstTerm(of: 1) | 4
    private let target: BackupTarget
    private var manifest: BackupManifest

    init() throws {
        target = BackupTarget(DirectoryStorage(path))
        manifest = try BackupManifest.example()
        manifest.term = term
        manifest.addBase(at: 1_000)
        _ = try target.prepare(id: [1])
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    @discardableResult
    private func store(after chain: BackupChain, term: UInt64) throws -> BackupObject {
        let object = chain.next(by: BackupChain.Writer(term: term))
        for name in object.allNames { try target.storage.write([1], as: name) }
        return object
    }

    @Test("Both copies of expired keys are deleted, and no copy of current or future keys")
    func keyCopies() throws {
        let expired = try store(after: manifest.keys, term: term)
        manifest.keys = BackupChain(.keys, from: 2)
        try store(after: manifest.keys, term: term + 1)
        let current = try store(after: manifest.keys, term: term)
        manifest.keys.add(current)
        try store(after: manifest.keys, term: term)
        #expect(
            expired.names == [
                "keys/0000000000000001-0000004294967300", "keys/0000000000000001-0000000000000004",
            ]
        )
        #expect(try target.unlisted(by: manifest).map(\.name) == expired.names.sorted())
    }

    @Test("The base objects of an earlier leader are kept only while a base backup is unfinished")
    func unfinishedBase() throws {
        let earlier = try store(after: manifest.bases[0].chain, term: term - 1)
        try store(after: manifest.bases[0].chain, term: term)
        #expect(try target.unlisted(by: manifest, hasUnfinishedBase: true).isEmpty)
        #expect(try target.unlisted(by: manifest).map(\.name).sorted() == earlier.allNames)
    }

    @Test("Parity is deleted when no restore needs its object, and not before")
    func parity() throws {
        let expired = try store(after: BackupChain(.merged), term: term)
        try store(after: manifest.merged, term: term)
        try store(after: BackupChain(.base), term: term)
        let small = try store(after: manifest.log, term: term)
        manifest.log.add(small)
        #expect(try target.unlisted(by: manifest).isEmpty)

        manifest.merged.removeObjects(before: 2)
        #expect(try target.unlisted(by: manifest).map(\.name).sorted() == expired.allNames)
        try target.storage.remove(expired.name)
        #expect(try target.unlisted(by: manifest).map(\.name) == [expired.name + "-ec"])
        try target.storage.remove(expired.name + "-ec")

        manifest.replacedLog = [.init(manifest.log, at: 2_000)]
        manifest.log = manifest.log.successor
        #expect(try target.unlisted(by: manifest).map(\.name) == [small.name + "-ec"])
    }

    @Test("Progress is accepted only with its signer, its scope and all its objects")
    func progress() throws {
        let (keys, later) = (try BackupKeys.example(1), try BackupKeys.example(2, stolen: 1))
        let (scope, other) = (Digest(of: [UInt8]([1])), Digest(of: [UInt8]([2])))
        var progress = BaseBackupProgress(manifest.bases[0])
        progress.ends = [.control: LogIndex(7)]
        progress.clocks = [.control: HybridTimestamp(milliseconds: 900)]
        let partial = BaseBackupProgress.PartialSnapshot(
            base: progress.base,
            partition: PartitionID(1),
            digest: other,
            nextChunk: 3
        )
        for each in [nil, partial] {
            progress.partial = each
            let bytes = try progress.signed(by: keys.signer, scope: scope)
            #expect(BaseBackupProgress(bytes, signedBy: keys.trusted, scope: scope) == progress)
            #expect(BaseBackupProgress(bytes, signedBy: keys.trusted, scope: other) == nil)
            #expect(BaseBackupProgress(bytes, signedBy: later.trusted, scope: scope) == nil)
        }
        try store(after: BackupChain(.base), term: term - 1)
        #expect(try !progress.isStored(in: target))
        try store(after: BackupChain(.base), term: term)
        #expect(try progress.isStored(in: target))
    }
}
