package import BackupFormat
import Homeserver
import KeyValue
import MessageLog
package import MultiRaft
import NodeStorage
import Partitions
import Platform
import Primitives
import Projections
import RaftSnapshots
package import RocksKeyValue

/// The check that a server has everything in a backup before it continues that backup. If the
/// server has lost data or was rolled back, the backup is more valuable than what would replace it.
extension SnapshotSource {
    /// Returns the timestamp of the last shipped entry of each partition.
    ///
    /// - Parameter earlier: The timestamps in the previous manifest.
    func clocks(
        of ends: [PartitionID: LogIndex],
        earlier: [PartitionID: HybridTimestamp] = [:],
        in cut: LogCut<RocksView>
    ) throws -> [PartitionID: HybridTimestamp] {
        var clocks: [PartitionID: HybridTimestamp] = [:]
        for (partition, last) in ends {
            // Another node may have shipped more entries of a partition before it stalled.
            let isAhead = cut.stalled.contains(partition) && last > cut.ends[partition] ?? .zero
            clocks[partition] =
                isAhead ? earlier[partition] : try cut.knownClock(of: partition, at: last)
        }
        return clocks
    }

    /// Throws if the backup contains data that this node lacks. Returns false if the node has not
    /// caught up enough to decide.
    package func checkProof(of newest: BackupManifest, in cut: LogCut<RocksView>) throws -> Bool {
        // The lineage accounts for data that a restore omitted, and missing new keys are awaited
        // elsewhere.
        guard try newest.lineage == lineage(), try node.keys.nextKeyID() >= newest.state.nextKeyID
        else { return true }
        let latest = newest.writerSummary.clocks.values.max() ?? .zero
        guard node.isSingleNode || cut.latestClock >= latest else { return false }
        for (partition, clock) in newest.writerSummary.clocks {
            let (last, restarts) = (
                newest.ends[partition] ?? .zero, try node.view().reader(partition).restarts()
            )
            guard restarts.contains(where: { $0.index <= last && clock.wallTime < $0.time }) else {
                continue
            }
            throw CutFailure(
                description: "the backup contains log entries that the recovery of a region has "
                    + "discarded. " + Self.choice(until: newest)
            )
        }
        // Another node may have received more entries of a partition before it stalled.
        for (partition, clock) in newest.writerSummary.clocks
        where !cut.stalled.contains(partition) {
            let last = newest.ends[partition] ?? .zero
            let own = try cut.knownClock(of: partition, at: last)
            guard try cut.end(of: partition).index >= last, own ?? clock == clock else {
                throw CutFailure(
                    description:
                        "the backup contains log entries that this server does not "
                        + "have, so the data directory is an older copy or is corrupt. "
                        + Self.choice(until: newest)
                )
            }
        }
        let keys = try node.view().reader(.keys).countKeys(below: newest.state.nextKeyID)
        guard keys >= newest.writerSummary.keys else {
            throw CutFailure(
                description:
                    "the backup contains keys that this server has lost "
                    + "(\(newest.writerSummary.keys - keys) in total). "
                    + Self.choice(until: newest)
            )
        }
        return true
    }

    private static func choice(until newest: BackupManifest) -> String {
        "Either restore the backup, which is complete up to "
            + "\(utc(newest.state.clock)), with `warbler restore`, or keep the current "
            + "data and back it up to an empty target with `warbler backup start`."
    }
}

extension BackupManifest {
    /// Stores the newest audit checkpoint among the manifest's entries after `searched`, if there
    /// is one.
    mutating func noteCheckpoint(in cut: LogCut<RocksView>, behind searched: LogIndex) {
        var index = ends[.audit] ?? .zero
        while index > max(searched, cut.base(of: .audit).index) {
            index = index.previous
            // An entry that became corrupt locally after it was shipped must not stall the backup.
            let facts = try? cut.entries(of: .audit, after: index, maxBytes: 1).first?.facts
            for case .checkpointSigned(let signed) in facts ?? [] {
                checkpoint = signed.note
                return
            }
        }
        guard index > searched, let snapshot = try? cut.snapshot(of: .audit),
            snapshot.index <= ends[.audit] ?? .zero
        else { return }
        // The row of the checkpoint follows those of the entries.
        var note: String?
        for number in snapshot.chunks.indices.reversed() where note == nil {
            try? snapshotRows(in: cut.chunk(number, of: snapshot)) { table, _, value in
                if table == .auditCheckpoint { note = String(decoding: value, as: UTF8.self) }
            }
        }
        checkpoint = note ?? checkpoint
    }
}
