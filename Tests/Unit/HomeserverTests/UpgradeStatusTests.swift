import Homeserver
import Primitives
import Testing

/// Tests the state of an upgrade and the preconditions of its finalization.
@Suite("The status of an upgrade")
struct UpgradeStatusTests {
    private static let (first, second) = (FeatureLevel(1), FeatureLevel(2))
    private static let old = ("1.0", UpgradeReport(levels: first...first, recordedLevel: first))
    private static let day: UInt32 = 86_400

    /// Returns the status of three nodes that have been healthy on a new release for a day, after
    /// a change.
    private func status(
        at level: FeatureLevel = first,
        _ change: (inout [UpgradeStatus.Member]) -> Void = { _ in }
    ) -> UpgradeStatus {
        var report = UpgradeReport(levels: Self.first...Self.second, recordedLevel: level)
        report.healthySeconds = Self.day
        var members = zip(1..., ["a", "b", "c"]).map {
            UpgradeStatus.Member(id: NodeID($0), name: $1, isUp: true, release: ("2.0", report))
        }
        change(&members)
        return UpgradeStatus(level: level, members: members)
    }

    @Test("An upgrade is mixed, then pending, and ends when the level is raised")
    func states() {
        let before = status { for index in $0.indices { $0[index].release = Self.old } }
        let mixed = status { $0[2].release = Self.old }
        let stages = [before, mixed, status(), status(at: Self.second)]
        #expect(stages.map(\.state) == [.idle, .mixed, .pending, .idle])
        #expect(stages.map(\.availableLevel.raw) == [1, 1, 2, 2])
        #expect(stages.map(\.targetLevel.raw) == [1, 2, 2, 2])
        #expect(stages.map(\.isUnderObservation) == [false, false, true, false])
        let areDue = stages.map { $0.isDue(after: Self.day, hasBackup: true) }
        #expect(areDue == [false, false, true, false])
    }

    @Test("A node that is down, silent, old or faulty prevents finalization, as does no backup")
    func obstacles() {
        let cases: [(UpgradeStatus, Bool, UpgradeStatus.Obstacle)] = [
            (status { $0[1].isUp = false }, true, .down(node: "b")),
            (status { $0[1].release = nil }, true, .unreported(node: "b")),
            (status { $0[2].release = Self.old }, true, .oldRelease(node: "c", version: "1.0")),
            (status { $0[1].release?.report.hasFaults = true }, true, .faulty(node: "b")),
            (status(), false, .noBackup),
        ]
        for (status, hasBackup, obstacle) in cases {
            #expect(status.obstacle(hasBackup: hasBackup) == obstacle)
            #expect(status.automaticObstacle(hasBackup: hasBackup) == obstacle)
            #expect(!status.isDue(after: Self.day, hasBackup: hasBackup))
        }
        #expect(status().obstacle(hasBackup: true) == nil)
    }

    @Test("One node's setting or a different patch version prevents only automatic finalization")
    func automaticObstacles() {
        let cases: [(UpgradeStatus, UpgradeStatus.Obstacle)] = [
            (
                status { $0[2].release?.report.allowsAutoFinalization = false },
                .switchedOff(node: "c")
            ),
            (status { $0[2].release?.version = "2.1" }, .mixedVersions),
        ]
        for (status, obstacle) in cases {
            #expect(status.obstacle(hasBackup: true) == nil)
            #expect(status.automaticObstacle(hasBackup: true) == obstacle)
            #expect(!status.isDue(after: Self.day, hasBackup: true))
        }
    }

    @Test("The waiting time follows the node that has been healthy for the shortest time")
    func waitingTime() {
        let almost = status { $0[1].release?.report.healthySeconds = Self.day - 1 }
        #expect(almost.secondsLeft(of: Self.day) == 1)
        #expect(!almost.isDue(after: Self.day, hasBackup: true))
        #expect(almost.secondsLeft(of: 60) == 0)
    }

    @Test("An interruption or a raised error rate resets the healthy time")
    func healthyTime() {
        var time = HealthyTime()
        func seconds(
            at second: UInt64,
            _ total: UInt64,
            _ errors: UInt64,
            ok: Bool = true
        ) -> UInt32 {
            let now = MonotonicTime.zero.adding(milliseconds: second * 1_000)
            return time.update(isHealthy: ok, responses: (total, errors), at: now)
        }
        #expect(seconds(at: 10, 0, 0) == 0)
        #expect(seconds(at: 610, 19, 19) == 600, "too few errors")
        #expect(seconds(at: 1_210, 1_019, 69) == 1_200, "5% of the responses")
        #expect(seconds(at: 1_810, 2_019, 120) == 0, "more than 5%")
        #expect(seconds(at: 1_812, 2_019, 120) == 0)
        #expect(seconds(at: 1_820, 2_019, 120) == 8)
        #expect(seconds(at: 1_822, 2_019, 120, ok: false) == 0)
    }

    @Test("The first recorded level ends rollback, and every node must confirm")
    func confirmations() {
        #expect(status().canRollBack)
        let partial = status {
            $0[0].release?.report.recordedLevel = Self.second
            $0[2].release = nil
        }
        #expect(!partial.canRollBack)
        #expect(partial.unconfirmed(Self.second).map(\.name) == ["b", "c"])
    }

    @Test(
        "A report with an empty range of levels or an unknown flag is rejected",
        arguments: [[2, 1, 1, 0, 1, 0, 0, 0, 0], [1, 2, 1, 0, 8, 0, 0, 0, 0]] as [[UInt8]]
    )
    func invalidReport(bytes: [UInt8]) {
        var reader = ByteReader(bytes[...])
        #expect(throws: DecodeError.self) { try UpgradeReport(from: &reader) }
    }
}
