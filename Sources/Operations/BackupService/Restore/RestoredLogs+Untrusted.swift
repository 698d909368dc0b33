import BackupFormat
import Homeserver
import NodeStorage
import Platform
import Primitives

/// The changes that followed the time in `--as-of`.
extension RestoredLogs {
    /// Lists the untrusted changes of a source, and applies the confirmed ones.
    mutating func applyUntrustedChanges<Source: RestoreSource & ~Copyable>(
        of reader: borrowing Source,
        confirming confirmations: [LaterChange.Selector]
    ) throws {
        var untrusted = UntrustedChanges(confirming: confirmations)
        writeError("Searching the later versions in the target for erasures and revocations.")
        reader.collect(&untrusted)
        Self.report(untrusted)
        if let unused = confirmations.first(where: untrusted.unusedConfirmations.contains) {
            throw StartFailure(
                .restoreTime,
                "Nothing was restored, because --confirm \(unused) matches no untrusted change. "
                    + "Specify a kind and a subject as listed above."
            )
        }
        let purges = untrusted.apply(to: &changes)
        laterFacts.merge(purges) { $0 + $1 }
    }

    private static func report(_ untrusted: UntrustedChanges) {
        let all = untrusted.all
        writeError("Untrusted changes after the time in --as-of:" + (all.isEmpty ? " none" : ""))
        for change in all {
            var outcome = untrusted.isConfirmed(change) ? "confirmed" : "ignored  "
            if !UntrustedChanges.confirmableKinds.contains(change.kind) { outcome = "manual   " }
            let subject = change.subject.map { ":" + LaterChangeReport.printable($0) } ?? ""
            writeError("  \(utc(change.time))  \(outcome)  \(change.kind.rawValue)\(subject)")
        }
        if !all.isEmpty {
            writeError(
                "The attacker may have made these changes. To apply an ignored change, add "
                    + "--confirm KIND[:SUBJECT]. Repeat genuine manual changes after the restore."
            )
        }
        if untrusted.unreadableCount > 0 {
            writeError(
                "Note: \(untrusted.unreadableCount) later versions of objects are unreadable."
            )
        }
        if let reason = untrusted.searchError {
            writeError("Warning: the list of untrusted changes is incomplete: \(reason)")
        }
    }
}
