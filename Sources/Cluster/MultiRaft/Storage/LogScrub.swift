import KeyValue
import Keyspace
import MessageLog
import Partitions
import Primitives

/// A cursor for the background scrub, which repeatedly reads a node's logs in small steps. The
/// scrub finds corruption in rarely read entries while other nodes still have intact copies.
package struct LogScrub: Sendable {
    /// The next entry to check, or nil at the start of a round.
    fileprivate var position: (partition: PartitionID, next: LogIndex)?

    package init() {}
}

extension Node {
    /// Checks the next entries, and requests corrupt entries from other nodes if there are any.
    ///
    /// - Returns: The findings for the corrupt entries.
    package func scrub(_ scrub: inout LogScrub, entryCount: Int) throws -> [LogFinding] {
        let all = map.groups
        let (partition, next) = scrub.position ?? (all[0], .zero)
        var settings = MessageLogSettings()
        // Startup validates the tail of the log. The scrub only needs to locate it.
        settings.recoveryEntries = 1
        let log = try MessageLog.recover(
            partition,
            from: logStore.view(),
            watermark: nil,
            settings: settings
        ).log
        let first = max(next, log.firstIndex)
        // The last entry has no successor to verify it, so startup checks that entry.
        let end = min(applied(partition), log.lastIndex.previous)
        guard isServed(partition), first <= end else {
            let following = all.firstIndex(of: partition).map { $0 + 1 } ?? 0
            scrub.position = following < all.count ? (all[following], .zero) : nil
            return []
        }
        let last = min(end, first.advanced(by: entryCount).previous)
        scrub.position = (partition, last.next)
        let found = try log.findCorruptEntries(in: first...last)
        guard !found.isEmpty else { return [] }
        scheduler.inbox.put(.input(.corrupt(partition, found)))
        return [LogFinding(partition: partition, result: .corruptEntries(found))]
    }
}
