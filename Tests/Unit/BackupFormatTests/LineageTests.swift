import BackupFormat
import Primitives
import Testing

/// Tests the calculation of the history that restored clusters have in common.
@Suite("The common history of restored clusters")
struct LineageTests {
    private func restored(_ history: UInt64, at end: UInt64) -> BackupManifest.RestorePoint {
        .init(
            history: history,
            pointInTime: WallTime(milliseconds: end),
            ends: [PartitionID(1): LogIndex(end)]
        )
    }

    private func common(
        _ own: [BackupManifest.RestorePoint],
        _ other: [BackupManifest.RestorePoint]
    ) -> UInt64? {
        BackupManifest.common(own, other).map { $0.ends[PartitionID(1)]?.raw ?? .max }
    }

    @Test(
        "A cluster shares its whole history with itself, and with an ancestor up to the restore point"
    )
    func descendants() {
        let first = restored(7, at: 50)
        #expect(common([first], [first]) == .max)
        #expect(common([first], []) == 50)
        #expect(common([first, restored(8, at: 90)], [first]) == 90)
        #expect(common([first, restored(8, at: 40)], []) == 40)
    }

    @Test("Two clusters restored from one ancestor share history up to the earlier restore point")
    func siblings() {
        #expect(common([restored(7, at: 50)], [restored(8, at: 30)]) == 30)
        #expect(common([restored(7, at: 20)], [restored(8, at: 30)]) == 20)
    }

    @Test("A cluster has no common history with a backup of its own descendant")
    func ancestor() {
        #expect(common([], [restored(7, at: 50)]) == nil)
        #expect(common([restored(7, at: 50)], [restored(7, at: 50), restored(8, at: 60)]) == nil)
    }
}
