import BackupFormat
import Encryption
import MessageLog
import Primitives
import TestLiterals
import Testing

/// Tests the round trip of signed backup manifests and the rejection of other versions.
@Suite("Backup manifests")
struct BackupManifestTests {
    private let signer = BackupSigner(SecretKey([UInt8](repeating: 2, count: 32)))

    private func manifest() throws -> BackupManifest { try .example() }

    private func stall(until milliseconds: UInt64) -> BackupStall? {
        BackupStall(
            [PartitionID(6), PartitionID(7)],
            othersUntil: HybridTimestamp(WallTime(milliseconds: milliseconds))
        )
    }

    @Test("A stall remains until the backup is consistent up to the end of the other partitions")
    func stallEnds() throws {
        var manifest = try manifest()
        manifest.recordStall(stall(until: 20_000))
        manifest.recordStall(stall(until: 30_000))
        #expect(manifest.latestClock == HybridTimestamp(milliseconds: 30_000))

        // The region has returned, but has not caught up completely.
        manifest.state.clock = HybridTimestamp(milliseconds: 25_000)
        manifest.recordStall(nil)
        #expect(manifest.stall == stall(until: 30_000))

        manifest.state.clock = HybridTimestamp(milliseconds: 31_000)
        manifest.recordStall(nil)
        #expect(manifest.stall == nil)
        #expect(manifest.latestClock == manifest.state.clock)
    }

    @Test("A signed manifest survives a round trip with the cluster's state")
    func roundTrip() throws {
        var written = try manifest()
        written.writerSummary.clocks = [PartitionID(1): HybridTimestamp(milliseconds: 4_000)]
        written.files = .init(waiting: 3, since: 9_000)
        written.addBase(at: 1_000)
        written.branch(at: .init(), restoredAt: 2_000, lineage: [])
        written.interruption = .init(after: HybridTimestamp(7), partitions: [PartitionID(1)])
        written.addBase(at: 3_000)
        written.log.add(written.log.next(by: .init(term: 4)))
        written.retireSmallObjects(in: BackupWindow(days: 8, day: 1_000), at: 3_000)
        written.expiryTime = 3_000
        written.writerSummary.keys = 59
        written.checkpoint = "a signed note"
        written.stall = stall(until: 20_000)
        let bytes = try written.signed(by: signer)
        let read = try BackupManifest(bytes, signedBy: signer.trust)
        #expect(read == written)
    }

    @Test(
        "A manifest of another version is rejected",
        arguments: [0, 1, 2, 3, 4, 9, 11] as [UInt8]
    )
    func otherVersion(version: UInt8) throws {
        var body = Array(try manifest().signed(by: signer).dropLast(BackupSigner.signatureCount))
        #expect(body[9] == 10)
        body[9] = version
        let bytes = try body + signer.signature(of: body)
        #expect(throws: ArchiveError.self) { try BackupManifest(bytes, signedBy: signer.trust) }
    }
}
