package import Backups
import Homeserver
import KeyValue
package import MultiRaft
import NodeRuntime
import Partitions
import Primitives
import Projections
package import RocksKeyValue
import Platform

/// Who goes on with a backup must have what the cluster had that wrote it. A server may have lost some of that, or be an
/// older copy of itself: then what lies there is worth more than what would take its place.
extension SnapshotSource {
    /// When the last records were recorded that are there now.
    func clocks(
        of ends: [PartitionID: LogIndex],
        in cut: LogCut<RocksView>
    ) throws -> [PartitionID: HybridTimestamp] {
        var clocks: [PartitionID: HybridTimestamp] = [:]
        for (partition, last) in ends {
            clocks[partition] = try cut.knownClock(of: partition, at: last)
        }
        return clocks
    }

    /// Throws where something that was shipped is not here. Returns false where nobody can say so yet: this node has not
    /// caught up.
    package func checkProof(of newest: BackupManifest, in cut: LogCut<RocksView>) throws -> Bool {
        // What a restore left out is told by the lineage, and new keys are waited for.
        guard try newest.lineage == lineage(), try node.keys.nextKeyID() >= newest.state.nextKeyID
        else { return true }
        let latest = newest.proof.clocks.values.max() ?? .zero
        guard node.isAlone || cut.clock >= latest else { return false }
        for (partition, clock) in newest.proof.clocks {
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
        guard keys >= newest.proof.keys else {
            throw CutFailure(
                description:
                    "the backup contains keys that this server has lost "
                    + "(\(newest.proof.keys - keys) in total). "
                    + Self.choice(until: newest)
            )
        }
        return true
    }

    private static func choice(until newest: BackupManifest) -> String {
        "Either restore the backup, which is complete up to "
            + "\(utc(newest.state.clock)), with `Deploy/run --restore`, or keep the current "
            + "data and back it up to an empty target with `warbler backup start`."
    }
}

extension BackupManifest {
    /// Takes the newest checkpoint among the records that it names, where there is one behind this index.
    mutating func noteCheckpoint(in cut: LogCut<RocksView>, behind searched: LogIndex) {
        var index = ends[.audit] ?? .zero
        while index > searched {
            index = index.previous
            // What was damaged here since it was shipped holds up no backup.
            let facts = try? cut.entries(of: .audit, behind: index, maxBytes: 1).first?.facts
            for case .checkpointSigned(let signed) in facts ?? [] {
                checkpoint = signed.note
                return
            }
        }
    }
}
