import Glibc
import Platform
package import Primitives

/// The test of whether the server that writes to a target is still running.
///
/// An idle writer stores a manifest only every five minutes. A restored server therefore leaves an
/// *inquiry* in the target, which a running writer deletes and answers with a new manifest.
extension BackupTarget {
    /// The name of the inquiry. It contains the name of the newest manifest and the time of writing.
    private static let inquiry = "manifests/0"
    private static let pollMicroseconds: UInt32 = 500_000

    /// Leaves an inquiry unless an earlier one is unanswered, and returns the time of the inquiry.
    @discardableResult
    package func inquire(after newest: BackupManifest) throws -> WallTime {
        let (prefix, now) = (Self.name(of: newest) + " ", WallTime.now)
        let text = String(decoding: (try? storage.read(Self.inquiry)) ?? [], as: UTF8.self)
        if text.hasPrefix(prefix), let time = UInt64(text.dropFirst(prefix.count)),
            time <= now.milliseconds
        {
            return WallTime(milliseconds: time)
        }
        try storage.write(Array("\(prefix)\(now.milliseconds)".utf8), as: Self.inquiry)
        return now
    }

    /// Returns whether the writer of a manifest is running. It waits until that is known.
    ///
    /// - Parameter checkSeconds: The interval at which a writer looks for an inquiry.
    package func isWriterRunning(
        after newest: BackupManifest,
        keys: BackupKeys,
        checkSeconds: Int
    ) throws -> Bool {
        let interval = UInt64(checkSeconds) * 1_000
        // The writer needs one interval to find the inquiry, and a few seconds to answer.
        var end = try inquire(after: newest).adding(
            milliseconds: interval + max(interval / 2, 3_000)
        )
        if !newest.state.level.answersBackupInquiries {
            // Only the next manifest of an idle writer shows that it is running.
            end = max(end, min(newest.writtenAt, .now).adding(milliseconds: 32 * interval))
        }
        let deadline = MonotonicTime.now.adding(
            milliseconds: max(end, .now).milliseconds(since: .now)
        )
        while true {
            let isLast = MonotonicTime.now >= deadline
            let found = try keys.newestManifest(in: self).map { Self.name(of: $0.manifest) }
            if try !hasInquiry() || found != Self.name(of: newest) { return true }
            if isLast { return false }
            usleep(Self.pollMicroseconds)
        }
    }

    /// Returns whether a restored server has asked for the target's writer.
    package func hasInquiry() throws -> Bool {
        // Another machine's file can be unreadable in a shared directory.
        do { return try storage.read(Self.inquiry) != nil } catch is SystemFailure { return true }
    }

    package func removeInquiry() throws { try storage.remove(Self.inquiry) }

    /// Returns whether a server with the same keys has replaced the target's ID.
    ///
    /// - Parameter own: The IDs of all targets of this cluster, whose disks may have been swapped.
    package func isTakenOver(from own: [[UInt8]], signedBy signer: BackupTrust) throws -> Bool {
        guard let id = try readIdentity(), !own.contains(id) else { return false }
        return (try? newestManifest(signedBy: signer)) != nil
    }
}
