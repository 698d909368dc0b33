import Homeserver
import Primitives
import Projections
import Testing

/// Tests of the delay of a shorter backup window.
@Suite("Backup window")
struct BackupWindowTests {
    /// Returns a leader that has scheduled a window of 7 days, and the time of that change.
    private func scheduled() throws -> (Leader, WallTime) {
        var leader = try Leader(seed: 1)
        _ = try leader.run(.shortenBackupWindow(.init(days: 7, delayMilliseconds: 60_000)))
        let row = try #require(try leader.reader.scheduledBackupWindow())
        return (leader, row.shortenedAt)
    }

    @Test("A shorter window applies after its delay, and stays while the next one waits")
    func delay() throws {
        var (leader, time) = try scheduled()
        #expect(try leader.reader.backupWindow(at: time.subtracting(milliseconds: 1)) == .init())
        #expect(try leader.reader.backupWindow(at: time).days == 7)
        leader.advanceClock(byMilliseconds: 60_000)
        _ = try leader.run(.shortenBackupWindow(.init(days: 1, delayMilliseconds: 60_000)))
        time = time.adding(milliseconds: 30_000)
        #expect(try leader.reader.backupWindow(at: time).days == 7)
    }

    @Test("Setting the current window cancels a shorter one, and no shorter one skips the delay")
    func cancellation() throws {
        var leader = try scheduled().0
        let early = try leader.run(.setBackupWindow(.init(days: 7, mayShorten: false)))
        #expect(early.rejection != nil)
        _ = try leader.run(.setBackupWindow(.init(days: 30, mayShorten: false)))
        #expect(try leader.reader.backupWindow(at: .distantFuture) == .init())
    }

    @Test("A restore keeps a shorter window only if it had taken effect", arguments: [false, true])
    func restore(isEffective: Bool) throws {
        var (leader, time) = try scheduled()
        if !isEffective { time = time.subtracting(milliseconds: 1) }
        let fact = ClusterRestored(
            timeline: 2,
            historyID: 1,
            at: time,
            restorePoint: time,
            ends: []
        )
        try leader.record([.clusterRestored(fact)])
        #expect(try leader.reader.backupWindow(at: .distantFuture).days == (isEffective ? 7 : 30))
    }
}
