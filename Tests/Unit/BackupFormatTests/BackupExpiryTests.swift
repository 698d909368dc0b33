import BackupFormat
import Primitives
import TestLiterals
import Testing

/// Tests when base backups are due, which objects expire and which objects a restore reads.
@Suite("Backup expiry")
struct BackupExpiryTests {
    private let window = BackupWindow(days: 8, day: 1_000)

    private func manifest(bases times: [WallTime]) throws -> BackupManifest {
        var manifest = try BackupManifest.example()
        for time in times { manifest.addBase(at: time) }
        return manifest
    }

    private func plan(_ manifest: BackupManifest, at time: WallTime) throws -> BackupReadPlan {
        try BackupReadPlan(manifest, at: HybridTimestamp(time, counter: .max))
    }

    /// Returns a backup whose second timeline was restored to 3 s at 7 s.
    private func branched(oldWindowDays: UInt64 = 8) throws -> BackupManifest {
        var manifest = try manifest(bases: [2_000, 4_000, 6_000])
        manifest.windowDays = oldWindowDays
        var common = BackupManifest.CommonHistory()
        common.pointInTime = 3_000
        manifest.branch(at: common, restoredAt: 7_000, lineage: [])
        manifest.term += BackupManifest.firstTerm(of: 1)
        manifest.addBase(at: 8_000)
        return manifest
    }

    @Test("The newest base backup that is older than the window is kept with everything after it")
    func keepsWindow() throws {
        var manifest = try manifest(bases: [2_000, 4_000, 6_000, 8_000])
        manifest.expire(outside: window, at: 11_999)
        #expect(manifest.bases.count == 4)
        manifest.expire(outside: window, at: 12_000)
        #expect(manifest.bases.map(\.takenAt) == [4_000, 6_000, 8_000])
        #expect(manifest.merged.objects.map(\.number) == [2, 3, 4])
        #expect(try plan(manifest, at: 4_000).baseIndex == 0)
        #expect(throws: ArchiveError.self) { try plan(manifest, at: 3_999) }
    }

    @Test("The newest base backup never expires")
    func keepsNewest() throws {
        var manifest = try manifest(bases: [2_000, 4_000])
        manifest.expire(outside: window, at: .distantFuture)
        #expect(manifest.bases.map(\.takenAt) == [4_000])
        #expect(manifest.merged.count == 1)
    }

    @Test("A restore reads one base backup and only the log objects after it")
    func readsOneBase() throws {
        let objects = try plan(manifest(bases: [2_000, 4_000, 6_000]), at: 5_000).objects
        #expect(objects.map(\.kind) == [.base, .merged, .merged])
        #expect(objects.map(\.number) == [2, 2, 3])
    }

    @Test("A time within an interruption is refused, and an earlier time reports the gap")
    func interruption() throws {
        var manifest = try manifest(bases: [2_000])
        manifest.interruption = .init(after: manifest.state.clock, partitions: [PartitionID(3)])
        #expect(manifest.needsBase)
        manifest.addBase(at: 9_000)
        #expect(!manifest.needsBase)
        #expect(try plan(manifest, at: 2_400).partitionsWithGaps == [PartitionID(3)])
        #expect(throws: ArchiveError.self) { try plan(manifest, at: 5_000) }
        #expect(try plan(manifest, at: 9_000).partitionsWithGaps.isEmpty)
        #expect(gaps(manifest) == ["2500 to 9000"])
    }

    private func gaps(_ manifest: BackupManifest) -> [String] {
        manifest.gaps(notBefore: .zero).map {
            "\($0.period.lowerBound.milliseconds) to \($0.period.upperBound.milliseconds)"
                + ($0.isDamage ? " damaged" : "")
        }
    }

    @Test("A lost object is a gap only where no other base backup reaches")
    func lostObjects() throws {
        var manifest = try manifest(bases: [2_000, 4_000, 6_000, 8_000, 9_000])
        manifest.check.markLost(manifest.bases[3].chain.objects[0])
        #expect(gaps(manifest).isEmpty)
        manifest.check.markLost(manifest.merged.objects[2])
        #expect(gaps(manifest) == ["6000 to 9000 damaged"])
        manifest.check.markLost(manifest.bases[0].chain.objects[0])
        #expect(gaps(manifest) == ["2000 to 4000 damaged", "6000 to 9000 damaged"])
    }

    @Test("The time between a restore and the start of the next base backup is a gap")
    func gapAfterRestore() throws {
        let manifest = try branched()
        #expect(gaps(manifest) == ["7000 to 8000"])
        #expect(throws: ArchiveError.self) { try plan(manifest, at: 7_500) }
    }

    @Test("An earlier timeline can be restored until its restore is older than the window")
    func earlierTimeline() throws {
        var manifest = try branched()
        manifest.expire(outside: window, at: 14_500)
        #expect(manifest.branches.first?.earlier.bases.map(\.takenAt) == [6_000])
        let earlier = try plan(manifest, at: 6_500)
        #expect(earlier.isSuperseded && earlier.laterObjects == manifest.merged.objects)
        #expect(try !plan(manifest, at: 8_000).isSuperseded)
        manifest.expire(outside: window, at: 15_000)
        #expect(manifest.branches.isEmpty && manifest.objects.count == 2)
        #expect(throws: ArchiveError.self) { try plan(manifest, at: 6_500) }
    }

    @Test("A restore to a shorter window deletes an earlier timeline only after a confirmation")
    func restoredWindow() throws {
        var manifest = try branched(oldWindowDays: 90)
        manifest.expire(outside: window, at: 20_000)
        #expect(manifest.branches.first?.earlier.bases.count == 3)
        manifest.expire(outside: BackupWindow(days: 8, day: 1_000, shortenedAt: 19_000), at: 20_000)
        #expect(manifest.branches.isEmpty)
    }

    @Test("Expiry follows a clock that jumps ahead only in limited steps")
    func clockJump() throws {
        var manifest = try manifest(bases: [2_000])
        let times = ([5_000, 900_000, 1_000, 5_150] as [WallTime]).map {
            manifest.advanceExpiryTime(to: $0, stepMax: 100)
        }
        #expect(times == [5_000, 5_100, 1_000, 5_150])
    }

    @Test("A base backup is due after a quarter of the window, or if it saves enough")
    func due() throws {
        var manifest = try BackupManifest.example()
        manifest.addBase(at: 2_000, byteCount: 1_000_000)
        #expect(!manifest.isBaseOutdated(in: window, at: 3_999))
        #expect(manifest.isBaseOutdated(in: window, at: 4_000))
        manifest.logBytes += 300_000
        #expect(manifest.worthwhileBaseBytes == 1_000_000)
    }

    @Test("Frequent base backups are thinned out, and the window stays covered")
    func thinning() throws {
        let manifest = try manifest(bases: (1...500).map { WallTime(milliseconds: $0 * 10) })
        #expect(manifest.bases.count == 64 && manifest.merged.count == 500)
        #expect(manifest.bases.first?.takenAt == 10)
        #expect(manifest.bases.suffix(2).map(\.takenAt) == [4_990, 5_000])
    }
}
