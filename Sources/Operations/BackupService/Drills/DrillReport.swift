import AdminProtocol
package import Homeserver
import Primitives
import Platform

/// A plain-text report of the last restore drill, for readers who do not know Warbler, such as
/// auditors and insurers.
package struct DrillReport {
    let serverName: String
    let target: String
    let last: BackupDrill
    let withRecoveryKey: BackupDrill?

    package init(
        serverName: String,
        target: String,
        last: BackupDrill,
        withRecoveryKey: BackupDrill?
    ) {
        self.serverName = serverName
        self.target = target
        self.last = last
        self.withRecoveryKey = withRecoveryKey
    }

    package var text: String {
        """
        BACKUP RESTORE DRILL REPORT

        Server:         \(serverName)
        Backup target:  \(target)
        Drill date:     \(Self.day(last.beganAt))
        Result:         \(result)

        1. Automatic restore drill
          The server tests its backup every week. It rebuilds its data from the backup in a
          temporary location, compares the result with the live data, and deletes the copy.

          Started:                    \(Self.dateTime(last.beganAt))
          Duration:                   \(Self.duration(last.milliseconds))
          Backup complete up to:      \(last.restorePoint == .zero ? "unknown" : Self.dateTime(last.restorePoint))
          Log entries read:           \(Self.grouped(last.entries))
          Database records compared:  \(Self.grouped(last.rows))
          Sample messages decrypted:  \(Self.grouped(last.messages))

          \(comparison)

        2. Recovery key test
          The backup is encrypted, and a real restore requires the recovery key. The server does
          not store this key, so the automatic drill cannot test it. An administrator tests the
          key with this command: warbler backup drill --recovery-file FILE

          \(recoveryKey)

        3. Requirements for disaster recovery
          A restore after the loss of all machines requires:
          - the backup, which the server updates continuously at the target named above;
          - the recovery file, which contains the recovery key and is kept by the administrators;
          - a machine with the Warbler software and an empty data directory.
          This report does not confirm that the backup or the recovery file is stored off site.

        4. Authenticity
          The server has signed this report. To verify the signature, run this command on any
          machine with the Warbler software and the recovery file:
          warbler backup report --check REPORT-FILE --recovery-file FILE

        """
    }

    private var result: String {
        guard last.succeeded else {
            return "FAILED. The automatic drill found an error (section 1)."
        }
        let passed = last.firstSkippedPartition == 0 ? "PASSED" : "PARTIALLY PASSED (section 1)"
        switch withRecoveryKey {
        case let tried? where tried.succeeded: return "\(passed). The recovery key has been tested."
        case nil: return "\(passed). The recovery key has not been tested (section 2)."
        case _?: return "FAILED. The last restore with the recovery key failed (section 2)."
        }
    }

    private var comparison: String {
        guard last.succeeded else { return "The drill failed: \(last.errorMessage)" }
        guard last.firstSkippedPartition != 0 else {
            return "All compared records matched the live data."
        }
        return "All compared records matched the live data, but there was not enough disk space\n"
            + "  to test all of the data. The next drill continues with the remaining data."
    }

    private var recoveryKey: String {
        guard let tried = withRecoveryKey else { return "The recovery key has not been tested." }
        let day = Self.day(tried.beganAt)
        guard tried.succeeded else {
            return "The last test, on \(day), failed: \(tried.errorMessage)"
        }
        return "The last test, on \(day), passed. Restoring the backup and starting a server\n"
            + "  from the restored data took \(Self.duration(tried.milliseconds))."
    }

    // MARK: Formatting

    private static let months = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September",
        "October", "November", "December",
    ]

    /// Formats a date as `23 December 2026`.
    private static func day(_ time: WallTime) -> String {
        let parts = utc(time).prefix(10).split(separator: "-")
        guard parts.count == 3, let month = Int(parts[1]), let day = Int(parts[2]) else {
            return ""
        }
        return "\(day) \(months[month - 1]) \(parts[0])"
    }

    /// Formats a time as `23 December 2026, 03:12:05 UTC`.
    private static func dateTime(_ time: WallTime) -> String {
        "\(day(time)), \(utc(time).dropFirst(11).prefix(8)) UTC"
    }

    private static func duration(_ milliseconds: UInt64) -> String {
        let seconds = (milliseconds + 999) / 1_000
        guard seconds >= 60 else { return "\(seconds) second\(seconds == 1 ? "" : "s")" }
        let minutes = (seconds + 59) / 60
        guard minutes >= 60 else { return "\(minutes) minute\(minutes == 1 ? "" : "s")" }
        return "\(minutes / 60) h \(minutes % 60) min"
    }

    /// Formats a number as `1,234,567`.
    private static func grouped(_ number: UInt64) -> String {
        var text = ""
        for (offset, digit) in String(number).reversed().enumerated() {
            if offset > 0, offset.isMultiple(of: 3) { text = "," + text }
            text = String(digit) + text
        }
        return text
    }
}
