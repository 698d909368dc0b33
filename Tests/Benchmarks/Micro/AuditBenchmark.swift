import AuditLog
import AuditTrail
import Encryption
import Glibc
import KeyFiles
import Primitives

/// What `warbler audit verify --witness` does, on files, with lines as an administrator's acts make them.
func measureAudit(seconds: Double, in folder: String) throws {
    let key = SecretKey([UInt8](repeating: 1, count: 32))
    let parts = [SealedPart.Kind.actor, .address, .subject].map { kind in
        SealedPart.sealing(
            [AuditDetail(kind.rawValue, "@somebody:example.org")],
            as: kind,
            month: (1, key),
            person: (2, key),
            salt: [UInt8](repeating: 0, count: SealedPart.saltCount)
        )
    }
    let details = AuditDetail.change(from: "open", to: "locked")
    let lines = (0..<UInt64(seconds * 50_000)).map {
        AuditLine(
            time: WallTime(milliseconds: $0),
            action: "user.lock",
            outcome: "succeeded",
            details: details,
            sealed: parts
        )
        .encoded
    }
    let hashes = lines.map { MerkleTree.hash(ofLeaf: $0[...]) }
    var tree = MerkleTree()
    for hash in hashes { tree.append(hash) }
    let signer = CheckpointSigner(of: "example.org", seed: key)
    var page = RecordPage(signer.sign(tree), by: signer.key)
    let path = "\(folder)/warbler-audit-\(getpid())"
    defer { try? removeTree(path) }
    page.items = lines
    let export = try ExportFolder(writing: path, fetch: { _, _ in page }, progress: { _, _ in })
    page.items = hashes.map(\.bytes)
    let witness = Witness(in: path + "/witness")
    try witness.follow { _, _ in page }
    let rates = try (0..<5).map { _ in
        let began = wallSeconds()
        let verdict = try export.verify(against: [], witness: witness)
        precondition(verdict.problems.isEmpty && verdict.proven == tree.size, "it was not bent")
        return Double(tree.size) / (wallSeconds() - began)
    }
    report(
        "verify, \(tree.size) lines of \(lines[0].count) B",
        median(rates),
        "lines/s",
        bar: 100_000
    )
}
