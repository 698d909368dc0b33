import KeyValue
import MessageLog
package import Primitives
import Raft

/// Why one partition is out of service on this node, while the others go on: its log is not what was
/// promised, or something in it cannot be read. Nothing of it is deleted, nothing is written to it, and
/// its rows are not served, for they may lack what the log lost.
package struct PartitionFault: Error, Sendable, CustomStringConvertible {
    package let partition: PartitionID
    package let cause: any Error
    /// Others hold the partition, and this node has asked them for another replica.
    package let isShared: Bool

    /// Nil for what is no fault of one partition: without its keys or its control plane a node can do
    /// nothing, unless it gets them from others soon, and a store that fails is everybody's.
    package init?(_ cause: any Error, in partition: PartitionID, isShared: Bool = false) {
        guard isShared || !Self.isVital(partition) else { return nil }
        switch cause {
        case is StoreError, LogError.store(_): return nil
        // The leader remembers more of this log than there is.
        case StepError.logLost(commit: _, lastIndex: _): break
        // Any other message that makes no sense says nothing of what is stored here.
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
