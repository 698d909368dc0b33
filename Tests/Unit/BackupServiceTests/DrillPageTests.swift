import BackupService
import Homeserver
import Primitives
import Testing

/// Tests the contents of the restore drill report for passed, partial and failed drills.
@Suite("The restore drill report")
struct DrillPageTests {
    /// 2023-11-14 22:13:20 UTC.
    private let start = WallTime(milliseconds: 1_700_000_000_000)

    private func report(_ last: BackupDrill, withRecoveryKey: BackupDrill? = nil) -> String {
        DrillReport(
            serverName: "a.example",
            target: "/backups",
            last: last,
            withRecoveryKey: withRecoveryKey
        ).text
    }

    /// Returns the value on the line of `report` that begins with `label` and a colon.
    private func field(_ label: String, of report: String) -> String? {
        report.split(separator: "\n").map { $0.drop { $0 == " " } }
            .first { $0.hasPrefix(label + ":") }
            .map { String($0.dropFirst(label.count + 1).drop { $0 == " " }) }
    }

    @Test("The report shows the server, the target, the times and the counts")
    func fields() {
        let text = report(
            BackupDrill(beganAt: start, entries: 1_234_567, rows: 1_000, messages: 64)
        )
        #expect(field("Server", of: text) == "a.example")
        #expect(field("Backup target", of: text) == "/backups")
        #expect(field("Started", of: text) == "14 November 2023, 22:13:20 UTC")
        #expect(field("Backup complete up to", of: text) == "unknown")
        #expect(field("Log entries read", of: text) == "1,234,567")
        #expect(field("Database records compared", of: text) == "1,000")
        #expect(field("Sample messages decrypted", of: text) == "64")
    }

    @Test("Durations are rounded up")
    func durations() {
        let cases: [(UInt64, String)] = [
            (1, "1 second"), (1_001, "2 seconds"), (59_001, "1 minute"), (60_001, "2 minutes"),
            (3_660_000, "1 h 1 min"),
        ]
        for (milliseconds, expected) in cases {
            let text = report(BackupDrill(beganAt: start, milliseconds: milliseconds))
            #expect(field("Duration", of: text) == expected)
        }
    }

    @Test("A passed drill states whether the recovery key was tested")
    func passed() {
        let drill = BackupDrill(beganAt: start)
        let (untested, tested) = (report(drill), report(drill, withRecoveryKey: drill))
        #expect(
            field("Result", of: untested)
                == "PASSED. The recovery key has not been tested (section 2)."
        )
        #expect(field("Result", of: tested) == "PASSED. The recovery key has been tested.")
    }

    @Test("A drill that skipped partitions passes only partially")
    func partial() {
        let text = report(BackupDrill(beganAt: start, partitions: 2, firstSkippedPartition: 3))
        #expect(field("Result", of: text)?.hasPrefix("PARTIALLY PASSED") == true)
        #expect(text.contains("not enough disk space"))
    }

    @Test("The report fails and shows the error if the drill or the recovery key test failed")
    func failed() {
        let good = BackupDrill(beganAt: start)
        let bad = BackupDrill(beganAt: start, errorMessage: "a segment is missing")
        for text in [report(bad, withRecoveryKey: good), report(good, withRecoveryKey: bad)] {
            #expect(field("Result", of: text)?.hasPrefix("FAILED") == true)
            #expect(text.contains("failed: a segment is missing"))
        }
    }
}
