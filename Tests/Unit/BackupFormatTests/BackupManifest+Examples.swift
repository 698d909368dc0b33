import BackupFormat
import Encryption
import MessageLog
import Primitives
import TestLiterals

/// Builders of manifests for tests.
extension BackupManifest {
    static func example() throws -> BackupManifest {
        let state = SnapshotManifest(
            level: .first,
            serverName: "warbler.test",
            partitions: 8,
            mode: "encrypted",
            cluster: ClusterID(high: 1, low: 2),
            timelineNumber: 1,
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

    /// Adds a base backup of one object, and one large log object after it.
    mutating func addBase(at time: WallTime, byteCount: UInt64 = 0) {
        let writer = BackupChain.Writer(term: term, id: 9)
        var chain = bases.last?.chain.successor ?? BackupChain(.base)
        chain.add(chain.next(by: writer))
        var base = BaseBackup(
            chain,
            earliest: HybridTimestamp(time),
            takenAt: time,
            firstMerged: merged.last + 1,
            logBytes: logBytes
        )
        base.byteCount = byteCount
        add(base)
        merged.add(merged.next(by: writer))
        state.clock = HybridTimestamp(time.adding(milliseconds: 500))
    }
}
