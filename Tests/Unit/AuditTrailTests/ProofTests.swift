import AdminProtocol
import AuditLog
import AuditTrail
import Encryption
import Glibc
import KeyFiles
import Platform
import Primitives
import Testing

/// Exports and witnesses as real files, of a server that has its keys and says what it likes. That others' programs
/// read them is seen in `Tests/EndToEnd/Audit/test_audit_log.py`.
@Suite("Audit log verification")
final class ProofTests {
    private let directory = "/tmp/warbler-proof-\(getpid())-\(Entropy.u64())"
    private let honest = (1...600).map { Array("line \($0)".utf8) }
    private var witness: Witness { Witness(in: directory + "/witness") }

    init() throws { try ensureDirectory(directory) }
    deinit { try? removeTree(directory) }

    private func server(_ entries: [[UInt8]], hashes: Bool, key: UInt8 = 1) -> AuditPage.Fetch {
        let seed = SecretKey([UInt8](repeating: key, count: 32))
        let signer = CheckpointSigner(of: "t.example", seed: seed)
        var tree = MerkleTree()
        let leaves = entries.map { MerkleTree.hash(ofLeaf: $0[...]) }
        for leaf in leaves { tree.append(leaf) }
        let items = hashes ? leaves.map(\.bytes) : entries
        return { index, _ in
            var page = AuditPage(signer.sign(tree), by: signer.key)
            page.items = Array(items.dropFirst(Int(index)).prefix(100))
            return try AuditPage(page.response)
        }
    }

    private func export(
        _ entries: [[UInt8]],
        _ name: String = "export"
    ) throws -> AuditExportDirectory {
        let path = "\(directory)/\(name)"
        _ = try AuditExportDirectory(writing: path, fetch: server(entries, hashes: false)) { _, _ in
        }
        return try AuditExportDirectory(path)
    }

    @Test("The Merkle root matches RFC 6962 at every tree size")
    func roots() {
        func root(_ entries: ArraySlice<[UInt8]>) -> [UInt8] {
            guard entries.count > 1 else {
                return Cipher.sha256(entries.first.map { [0] + $0 } ?? [])
            }
            var left = 1
            while 2 * left < entries.count { left *= 2 }
            return Cipher.sha256([1] + root(entries.prefix(left)) + root(entries.dropFirst(left)))
        }
        var tree = MerkleTree()
        for size in 0..<70 {
            #expect(tree.root.bytes == root(honest[..<size]))
            tree.append(MerkleTree.hash(ofLeaf: honest[size][...]))
        }
        #expect(Tiles.path(in: "tile/0", upTo: 1_234_067 * 256 + 8) == "tile/0/x001/x234/067.p/8")
    }

    @Test(
        "A grown audit log is verified up to the size that the witness has seen",
        arguments: [0, 1, 256, 300, 600]
    )
    func growth(seen: Int) throws {
        try witness.follow(server(Array(honest[..<(seen / 2)]), hashes: true))
        try removeFile(witness.directory + "/edge")
        try witness.follow(server(Array(honest[..<seen]), hashes: true))
        let result = try export(honest).verify(against: [], witness: witness)
        #expect(result.problems == [] && result.entryCount == 600 && result.verifiedCount == seen)
    }

    @Test(
        "A rewritten audit log matches no earlier checkpoint, and a witness identifies the entry",
        arguments: [
            EntryHashComparison.Difference.modified(257), .removed(1), .inserted(400),
            .truncated(391),
        ]
    )
    func forgery(difference: EntryHashComparison.Difference) throws {
        var entries = honest
        switch difference {
        case .modified(let entry): entries[Int(entry) - 1] = [0]
        case .removed(let entry): entries.remove(at: Int(entry) - 1)
        case .inserted(let entry): entries.insert([0], at: Int(entry) - 1)
        case .truncated(let entry): entries.removeSubrange((Int(entry) - 1)...)
        }
        try witness.follow(server(Array(honest[..<400]), hashes: true))
        let old = try #require(try witness.checkpoint())
        #expect(throws: AdminFailure.self) {
            try self.witness.follow(self.server(entries, hashes: true))
        }
        #expect(try witness.checkpoint() == old)
        let forged = try export(entries)
        let alone = try forged.verify(against: [], witness: nil)
        #expect(alone.problems == [] && alone.verifiedCount == 0)
        #expect(try forged.verify(against: [old], witness: nil).problems.count == 1)
        #expect(try forged.verify(against: [], witness: witness).problems.first == "\(difference)")
        // The witness has not stored any part of the forgery.
        try witness.follow(server(honest, hashes: true))
        #expect(try export(honest, "true").verify(against: [], witness: witness).problems == [])
    }

    @Test(
        "Verification detects zeroed, missing and misplaced entry keys",
        arguments: ["zeroed", "missing", "misplaced"]
    )
    func entryKeys(tampering: String) throws {
        let entries = (0..<600 as Range<UInt64>).map {
            AuditEntry(time: WallTime(milliseconds: $0), action: "a", outcome: "b").encoded
        }
        let signer = CheckpointSigner(of: "t.example", seed: SecretKey(Entropy.bytes(32)))
        var tree = MerkleTree()
        for entry in entries { tree.append(MerkleTree.hash(ofLeaf: entry[...])) }
        let path = directory + "/export"
        let export = try AuditExportDirectory(writing: path) { index, _ in
            var page = AuditPage(signer.sign(tree), by: signer.key)
            page.items = Array(entries.dropFirst(Int(index)).prefix(512))
            page.addEntryKeys(signedBy: signer) { _, _ in [UInt8](repeating: 7, count: 32) }
            return try AuditPage(page.response)
        } progress: { _, _ in
        }
        try export.requireIntegrity(signedBy: signer.key)
        let file = path + "/entry-keys/001"
        var bytes = try #require(try readSmallFile(file))
        bytes.replaceSubrange(2..<34, with: [UInt8](repeating: 0, count: 32))
        if tampering == "misplaced" { bytes = try readSmallFile(path + "/entry-keys/000") ?? [] }
        if tampering == "missing" { try removeFile(file) } else { try replaceFile(bytes, at: file) }
        #expect(throws: AdminFailure.self) { try export.requireIntegrity(signedBy: nil) }
    }

    @Test(
        "An expiry verifies only if a plausible entry records it",
        arguments: [
            "honest", "unrecorded", "too many", "too recent", "too short", "future", "backdated",
        ]
    )
    func expiry(kind: String) throws {
        let now = WallTime.now
        let age: UInt64 = kind == "too recent" ? 89 : 91
        let time = now.subtracting(milliseconds: age * millisecondsPerDay)
        var entries = (0..<600).map {
            AuditEntry(time: time, action: "\($0)", outcome: "b").encoded
        }
        let early = try export(Array(entries[..<100]), "early").checkpoint
        try witness.follow(
            server(Array(entries.prefix(kind == "backdated" ? 512 : 600)), hashes: true)
        )
        let record = ExpiryRecord(
            count: kind == "too many" ? 256 : 512,
            days: kind == "too short" ? 89 : 90,
            time: kind == "future" ? now.adding(milliseconds: 2 * millisecondsPerDay) : now
        )
        if kind != "unrecorded" { entries.append(record.entry.encoded) }
        let fetch = server(entries, hashes: false)
        _ = try AuditExportDirectory(writing: directory + "/export") { index, isFirst in
            var page = try fetch(index, isFirst)
            page.expiredCount = 512
            return page
        } progress: { _, _ in
        }
        let expired = try AuditExportDirectory(directory + "/export")
        let result = try expired.verify(against: [early], witness: witness)
        #expect(result.problems.count == (kind == "honest" ? 0 : 1))
        #expect(result.expiry == (kind == "honest" ? record : nil))
        #expect(try expired.verify(against: [early], witness: nil).verifiedCount == 0)
    }

    @Test("A witness rejects a checkpoint signed with another key")
    func otherKey() throws {
        try witness.follow(server(Array(honest[..<9]), hashes: true))
        #expect(throws: AdminFailure.self) {
            try self.witness.follow(self.server(self.honest, hashes: true, key: 2))
        }
    }

    @Test(
        "Verification detects a modified file in an export",
        arguments: ["tile/0/001", "tile/1/000.p/2", "tile/entries/002.p/88", "checkpoint"]
    )
    func corruption(name: String) throws {
        _ = try export(honest)
        let path = "\(directory)/export/\(name)"
        var bytes = try #require(try readSmallFile(path))
        bytes[bytes.count - 9] ^= 1
        try replaceFile(bytes, at: path)
        #expect(
            try AuditExportDirectory(directory + "/export").verify(against: [], witness: nil)
                .problems != []
        )
    }
}
