import ChangeFeeds
import Homeserver
package import Primitives
import Projections
import Sync
import Synchronization

/// The restarts of partitions that this node has applied, which decide whether a client's position
/// belongs to a lost part of a log.
///
/// A token has a recovery number for each partition, because replicas apply their restarts in any
/// order, and a node of the lost region can learn of a recovery without ever applying a restart.
struct RestartHistory: Sendable {
    fileprivate var restarts: [PartitionID: [PartitionRestart]] = [:]
    /// The cuts of the restarts that are chosen, but not applied here. The entries before a restart
    /// entry already reuse indexes, and a token that covered them would be reset.
    fileprivate(set) var pendingCuts: [PartitionID: LogIndex] = [:]
    /// The value of `ChangeFeed.replacementCount` before the rows were read.
    fileprivate var version: UInt64?

    /// Returns the number of a partition's latest recovery, or 0 if there was none.
    func recovery(of partition: PartitionID) -> UInt64 { restarts[partition]?.last?.number ?? 0 }

    /// Returns the highest index of a partition that a sync may cover.
    func bound(_ partition: PartitionID) -> LogIndex { pendingCuts[partition] ?? LogIndex(.max) }

    /// Returns the first position that may have changed since a token with this recovery number.
    func validEnd(of partition: PartitionID, after recovery: UInt64?) -> StreamPosition {
        let cuts = restarts[partition]?.filter { $0.number > recovery ?? 0 }.map(\.cut)
        return cuts?.min().map(StreamPosition.after) ?? .end
    }

    /// Returns whether a token covers entries that a recovery has lost.
    func isLost(_ token: StreamToken, account: PartitionID) -> Bool {
        #if PLANTED_BUGS
        if PlantedBug.tokenNotReset.isActive { return false }
        #endif
        return restarts.keys.contains { partition in
            let end = validEnd(of: partition, after: token.recoveries[partition])
            return token.lastIndex(in: partition, account: account) >= end.index
        }
    }

    /// Sets the recovery numbers of the token that follows `since`.
    func stamp(
        _ next: inout StreamToken,
        since: StreamToken?,
        account: PartitionID,
        applied: (PartitionID) -> LogIndex
    ) {
        for partition in restarts.keys where partition == account || next[partition] != nil {
            next.recoveries[partition] = recovery(of: partition)
        }
        // A position that is ahead of this node was copied from the previous token.
        for (partition, number) in since?.recoveries ?? [:]
        where next.lastIndex(in: partition, account: account) > applied(partition) {
            next.recoveries[partition] = max(number, recovery(of: partition))
        }
    }
}

extension ReadService {
    /// Returns the restarts that the change feed has published.
    ///
    /// - Throws: `WouldBlock` if rows must be read and `mayBlock` is false.
    func restarts(mayBlock: Bool = true) throws -> RestartHistory {
        let version = feed.replacementCount
        var history = restartHistory.withLock { $0 }
        guard history.version != version else { return history }
        guard mayBlock else { throw WouldBlock() }
        let view = view()
        for partition in view.served {
            // A replica that is being replaced has not reached the restarts yet.
            let found = try view.reader(partition).restarts()
            if found.last?.number ?? 0 > history.recovery(of: partition) {
                history.restarts[partition] = found
            }
        }
        history.pendingCuts = [:]
        if !view.store.withheld.contains(.control),
            let row = try view.reader(.control).regionRecovery(), row.phase < .reconciling
        {
            for partition in row.partitions where history.recovery(of: partition) < row.number {
                let previous = history.restarts[partition]?.last?.index ?? .zero
                let chosen = row.group(partition)?.commits.dropLast(row.phase == .fencing ? 1 : 0)
                history.pendingCuts[partition] =
                    chosen?.filter { $0 >= previous }.min()
                    ?? (row.phase == .restarting ? previous : nil)
            }
        }
        history.version = version
        restartHistory.withLock { $0 = history }
        return history
    }
}

extension ReadView {
    /// Returns whether a partition has been restarted and is not reconciled yet.
    package func isClosed(_ partition: PartitionID) throws -> Bool {
        try service.restarts().recovery(of: partition) > 0
            && reader(partition).reconciliation().lostTail != nil
    }

    /// Returns the pagination token for the point directly before a position.
    func pageToken(before position: UInt64, in partition: PartitionID) throws -> String {
        let recovery = try service.restarts().recovery(of: partition)
        return PageToken.before(partition, position: position, recovery: recovery).text
    }
}
