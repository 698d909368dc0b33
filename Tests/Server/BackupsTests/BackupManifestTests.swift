import Backups
import Encryption
import MessageLog
import Primitives
import Testing

@Suite("What a backup says of itself")
struct BackupManifestTests {
    private let signer = BackupSigner(SecretKey([UInt8](repeating: 2, count: 32)))

    private func manifest() throws -> BackupManifest {
        let state = SnapshotManifest(
            serverName: "warbler.test",
            partitions: 8,
            mode: "encrypted",
            cluster: ClusterID(high: 1, low: 2),
            incarnation: 1,
            history: 7,
            clock: HybridTimestamp(milliseconds: 5_000),
            lastNode: NodeID(3),
            keyLogEnd: LogIndex(9),
            nextKeyID: 60,
            wrapEpoch: 1
        )
        var manifest = BackupManifest(
            state,
            lineage: [],
            term: 4,
            number: 2,
            recipient: try RecoveryKey().recipient.fingerprint,
            writtenAt: 6_000
        )
        manifest.ends = [PartitionID(1): LogIndex(12)]
        return manifest
    }

    @Test("It comes back as it was written, with what the cluster had")
    func whole() throws {
        var written = try manifest()
        written.proof.keys = 59
        written.proof.clocks = [PartitionID(1): HybridTimestamp(milliseconds: 4_000)]
        written.files = .init(waiting: 3, since: 9_000)
        written.checkpoint = "a signed note"
        let bytes = try written.signed(by: signer)
        let read = try BackupManifest(bytes, signedBy: signer.publicKey)
        #expect(read == written)
    }

    @Test("One of an earlier version is read, and proves what it had then", arguments: 1...4)
    func earlier(version: Int) throws {
        let written = try manifest()
        var body = Array(try written.signed(by: signer).dropLast(BackupSigner.signatureCount))
        // The first ended before the keys and the clocks, the second before the files, the third before the checkpoint.
        #expect(body.suffix(5) == [0, 0, 0, 0, 0] && body[9] == 5)
        body.removeLast([5, 3, 1, 0][version - 1])
        body[9] = UInt8(version)
        let old = try BackupManifest(body + signer.signature(of: body), signedBy: signer.publicKey)
        #expect(old == written)
    }
}
