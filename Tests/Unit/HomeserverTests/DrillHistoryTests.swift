import Homeserver
import Primitives
import Projections
import Testing

/// Tests of the stored history of restore drills.
@Suite("Restore drill history")
struct DrillHistoryTests {
    @Test("A target keeps its last 20 drills, newest first, until its backup stops")
    func history() throws {
        var leader = try Leader(seed: 1)
        for number in 1...25 as ClosedRange<UInt64> {
            let drill = BackupDrill(beganAt: WallTime(milliseconds: number))
            try leader.record([
                .backupDrilled(BackupDrilled(target: "/b", key: .servers, drill: drill))
            ])
        }
        let kept = try leader.reader.backupDrills(.servers, of: "/b")
        #expect(kept.map(\.beganAt.milliseconds) == Array((6...25).reversed()))
        #expect(try leader.reader.backupDrills(.recovery, of: "/b").isEmpty)

        try leader.record([
            .backupPlanSet(BackupPlanSet(target: "/b", plan: nil)),
            .backupDrilled(BackupDrilled(target: "/b", key: .servers, drill: .golden)),
        ])
        #expect(try leader.reader.backupDrills(.servers, of: "/b") == [.golden])
    }

    @Test("The row of earlier drills has its golden bytes")
    func goldenBytes() throws {
        let (row, golden) = (EarlierDrillsRow(drills: [.golden]), "0101010203040506000700080178")
        #expect(row.encoded == bytes(golden))
        #expect(try EarlierDrillsRow(bytes(golden)) == row)
    }
}
