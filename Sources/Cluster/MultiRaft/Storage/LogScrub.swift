import KeyValue
import Keyspace
import MessageLog
import Partitions
import Primitives

/// Reads a node's logs through, a little at a time and over and over: damage in what nobody has read for
/// long is found while other nodes still have the records (architecture 2.10).
package struct LogScrub: Sendable {
    /// Where it goes on; nil at the beginning of a round.
    fileprivate var place: (partition: PartitionID, next: LogIndex)?

    package init() {}
}

extension Node {
    /// Checks the next records. Damaged ones are fetched from other nodes, where there are any.
    ///
    /// - Returns: the damaged ones.
    package func scrub(_ scrub: inout LogScrub, records: Int) throws -> [LogFinding] {
        let all = map.groups
        let (partition, next) = scrub.place ?? (all[0], .zero)
        var settings = MessageLogSettings()
        // A start looks at the end of the log. Here it is only to be found.
        settings.recoveryRecords = 1
        let log = try MessageLog.recover(
            partition,
            from: logStore.view(),
            mark: nil,
            settings: settings
        ).log
        let first = max(next, log.firstIndex)
        // Nothing behind the last record vouches for it: a start judges that.
        let end = min(applied(partition), log.lastIndex.previous)
        guard isServed(partition), first <= end else {
            let following = all.firstIndex(of: partition).map { $0 + 1 } ?? 0
            scrub.place = following < all.count ? (all[following], .zero) : nil
            return []
        }
        let last = min(end, first.advanced(by: records).previous)
        scrub.place = (partition, last.next)
        let found = try log.damaged(in: first...last)
        guard !found.isEmpty else { return [] }
        host.inbox.put(.input(.damaged(partition, found)))
        return [LogFinding(partition: partition, verdict: .hole(found))]
    }
}
