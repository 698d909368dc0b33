import KeyValue
import MessageLog
package import Primitives
import Raft

/// An error that takes one partition out of service on this node while the others continue. Its log
/// lacks acknowledged writes or contains something unreadable.
///
/// None of the partition's data is deleted or written. Its rows are not served, because they may
/// lack what the log lost.
package struct PartitionFault: Error, Sendable, CustomStringConvertible {
    package let partition: PartitionID
    package let cause: any Error
    /// Whether other nodes hold the partition and this node has requested a new replica from them.
    package let isShared: Bool

    /// Returns `nil` if the error is not confined to one partition. A node cannot operate without
    /// the key or control partition unless it can fetch them from peers soon, and a store failure
    /// affects all partitions.
    package init?(_ cause: any Error, in partition: PartitionID, isShared: Bool = false) {
        guard isShared || !Self.isVital(partition) else { return nil }
        switch cause {
        case is StoreError, LogError.store(_): return nil
        // A replacement would receive the same data, so the node must stop instead.
        case is UnsupportedFormat, LogError.unsupported(_, _, _): return nil
        // The leader knows of more entries in this log than it contains.
        case StepError.logLost(commit: _, lastIndex: _): break
        case StepError.contradicted(at: _): break
        // Any other invalid message implies nothing about the local data.
        case is StepError: return nil
        default: break
        }
        self.partition = partition
        self.cause = cause
        self.isShared = isShared
    }

    package static func isVital(_ partition: PartitionID) -> Bool {
        partition == .keys || partition == .control
    }

    package var description: String { "partition \(partition) is unavailable: \(cause)" }
}
