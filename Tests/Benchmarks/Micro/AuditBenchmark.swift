import AuditLog
import AuditTrail
import Encryption
import Glibc
import Platform
import Primitives

/// Measures the work of `warbler audit verify --witness` on files, with audit entries typical of
/// administrator actions.
func measureAudit(seconds: Double, in directory: String) throws {
    let key = SecretKey([UInt8](repeating: 1, count: 32))
    let parts = [SealedPart.Kind.actor, .address, .subject].map { kind in
        SealedPart.sealing(
            [AuditDetail(kind.rawValue, "@somebody:example.org")],
            as: kind,
            month: (1, key),
            user: (2, key),
            generation: nil,
            salt: [UInt8](repeating: 0, count: SealedPart.saltCount)
        )
    }
    let details = AuditDetail.change(from: "open", to: "locked")
    let entries = (0..<UInt64(seconds * 50_000)).map {
        AuditEntry(
            time: WallTime(milliseconds: $0),
            action: "user.lock",
            outcome: "succeeded",
            details: details,
            sealed: parts
        )
        .encoded
    }
    let hashes = entries.map { MerkleTree.hash(ofLeaf: $0[...]) }
    var tree = MerkleTree()
    for hash in hashes { tree.append(hash) }
    let signer = CheckpointSigner(of: "example.org", seed: key)
    var page = AuditPage(signer.sign(tree), by: signer.key)
    let path = "\(directory)/warbler-audit-\(getpid())"
    defer { try? removeTree(path) }
    page.items = entries
    let export = try AuditExportDirectory(
        writing: path,
        fetch: { _, _ in page },
        progress: { _, _ in }
    )
    page.items = hashes.map(\.bytes)
    let witness = Witness(in: path + "/witness")
    try witness.follow { _, _ in page }
    let rates = try (0..<5).map { _ in
        let began = wallSeconds()
        let result = try export.verify(against: [], witness: witness)
        precondition(
            result.problems.isEmpty && result.verifiedCount == tree.size,
            "the log failed verification"
        )
        return Double(tree.size) / (wallSeconds() - began)
    }
    report(
        "verify, \(tree.size) lines of \(entries[0].count) B",
        median(rates),
        "lines/s",
        target: 100_000
    )
}
