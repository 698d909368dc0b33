import AdminProtocol
import AuditLog
import AuditTrail
import Encryption
import Glibc
import KeyFiles
import Testing

/// Exports and witnesses as real files, of a server that has its keys and says what it likes. That others' programs
/// read them is seen in `Tests/Integration/tests/test_record.py`.
@Suite("What proves a record")
final class ProofTests {
    private let folder = "/tmp/warbler-proof-\(getpid())-\(Entropy.u64())"
    private let honest = (1...600).map { Array("line \($0)".utf8) }
    private var witness: Witness { Witness(in: folder + "/witness") }

    init() throws { try makeFolder(folder) }
    deinit { try? removeTree(folder) }

    private func server(_ lines: [[UInt8]], hashes: Bool, key: UInt8 = 1) -> RecordPage.Fetch {
        let seed = SecretKey([UInt8](repeating: key, count: 32))
        let signer = CheckpointSigner(of: "t.example", seed: seed)
        var tree = MerkleTree()
        let leaves = lines.map { MerkleTree.hash(ofLeaf: $0[...]) }
        for leaf in leaves { tree.append(leaf) }
        let items = hashes ? leaves.map(\.bytes) : lines
        return { index, _ in
            var page = RecordPage(signer.sign(tree), by: signer.key)
            page.items = Array(items.dropFirst(Int(index)).prefix(100))
            return try RecordPage(page.value)
        }
    }

    private func export(_ lines: [[UInt8]], _ name: String = "export") throws -> ExportFolder {
        let path = "\(folder)/\(name)"
        _ = try ExportFolder(writing: path, fetch: server(lines, hashes: false)) { _, _ in }
        return try ExportFolder(path)
    }

    @Test("The root is that of RFC 6962, at every size")
    func roots() {
        func root(_ lines: ArraySlice<[UInt8]>) -> [UInt8] {
            guard lines.count > 1 else { return Cipher.sha256(lines.first.map { [0] + $0 } ?? []) }
            var left = 1
            while 2 * left < lines.count { left *= 2 }
            return Cipher.sha256([1] + root(lines.prefix(left)) + root(lines.dropFirst(left)))
        }
        var tree = MerkleTree()
        for size in 0..<70 {
            #expect(tree.root.bytes == root(honest[..<size]))
            tree.append(MerkleTree.hash(ofLeaf: honest[size][...]))
        }
        #expect(Tiles.path(in: "tile/0", upTo: 1_234_067 * 256 + 8) == "tile/0/x001/x234/067.p/8")
    }

    @Test("A record that grew is proven as far as it was seen", arguments: [0, 1, 256, 300, 600])
    func growth(seen: Int) throws {
        try witness.follow(server(Array(honest[..<(seen / 2)]), hashes: true))
        try removeFile(witness.folder + "/edge")
        try witness.follow(server(Array(honest[..<seen]), hashes: true))
        let verdict = try export(honest).verify(against: [], witness: witness)
        #expect(verdict.problems == [] && verdict.lines == 600 && verdict.proven == seen)
    }

    @Test(
        "A record made anew fits no old checkpoint, and a witness names the line",
        arguments: [Comparison.Difference.changed(257), .leftOut(1), .putIn(400), .cutOff(391)]
    )
    func forgery(difference: Comparison.Difference) throws {
        var lines = honest
        switch difference {
        case .changed(let line): lines[Int(line) - 1] = [0]
        case .leftOut(let line): lines.remove(at: Int(line) - 1)
        case .putIn(let line): lines.insert([0], at: Int(line) - 1)
        case .cutOff(let line): lines.removeSubrange((Int(line) - 1)...)
        }
        try witness.follow(server(Array(honest[..<400]), hashes: true))
        let old = try #require(try witness.checkpoint())
        #expect(throws: AdminFailure.self) {
            try self.witness.follow(self.server(lines, hashes: true))
        }
        #expect(try witness.checkpoint() == old)
        let forged = try export(lines)
        let alone = try forged.verify(against: [], witness: nil)
        #expect(alone.problems == [] && alone.proven == 0)
        #expect(try forged.verify(against: [old], witness: nil).problems.count == 1)
        #expect(try forged.verify(against: [], witness: witness).problems.first == "\(difference)")
        // It has taken nothing of the forgery for its own.
        try witness.follow(server(honest, hashes: true))
        #expect(try export(honest, "true").verify(against: [], witness: witness).problems == [])
    }

    @Test("A witness takes no checkpoint of another key")
    func otherKey() throws {
        try witness.follow(server(Array(honest[..<9]), hashes: true))
        #expect(throws: AdminFailure.self) {
            try self.witness.follow(self.server(self.honest, hashes: true, key: 2))
        }
    }

    @Test(
        "A changed file of an export is found",
        arguments: ["tile/0/001", "tile/1/000.p/2", "tile/entries/002.p/88", "checkpoint"]
    )
    func damage(name: String) throws {
        _ = try export(honest)
        let path = "\(folder)/export/\(name)"
        var bytes = try #require(try readSmallFile(path))
        bytes[bytes.count - 9] ^= 1
        try replaceFile(bytes, at: path)
        #expect(
            try ExportFolder(folder + "/export").verify(against: [], witness: nil).problems != []
        )
    }
}
