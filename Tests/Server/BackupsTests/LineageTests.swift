import Backups
import Primitives
import Testing

@Suite("What two clusters have in common that were restored")
struct LineageTests {
    private func restored(_ history: UInt64, at end: UInt64) -> BackupManifest.Restored {
        .init(
            history: history,
            moment: WallTime(milliseconds: end),
            ends: [PartitionID(1): LogIndex(end)]
        )
    }

    private func common(
        _ own: [BackupManifest.Restored],
        _ other: [BackupManifest.Restored]
    ) -> UInt64? {
        BackupManifest.common(own, other).map { $0.ends[PartitionID(1)]?.raw ?? .max }
    }

    @Test("All of it with itself, and with what it was up to the restore")
    func descendants() {
        let first = restored(7, at: 50)
        #expect(common([first], [first]) == .max)
        #expect(common([first], []) == 50)
        #expect(common([first, restored(8, at: 90)], [first]) == 90)
        #expect(common([first, restored(8, at: 40)], []) == 40)
    }

    @Test("Up to where the first of them left, for two that were restored from the same")
    func siblings() {
        #expect(common([restored(7, at: 50)], [restored(8, at: 30)]) == 30)
        #expect(common([restored(7, at: 20)], [restored(8, at: 30)]) == 20)
    }

    @Test("Nothing counts for what goes on as another one")
    func ancestor() {
        #expect(common([], [restored(7, at: 50)]) == nil)
        #expect(common([restored(7, at: 50)], [restored(7, at: 50), restored(8, at: 60)]) == nil)
    }
}
