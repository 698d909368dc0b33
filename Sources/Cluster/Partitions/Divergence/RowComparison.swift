import Primitives
import Raft

/// One replica's state for comparing its row changes with those of other replicas. It is not stored.
struct RowComparison: Sendable {
    /// The prefix sums of the hashes of the most recent entries, in at most 256 KiB.
    struct History: Sendable {
        static let entriesMax = 65_536

        /// The index before the first entry that the history covers.
        private(set) var start: LogIndex
        private var sums: [UInt32] = [0]

        init(after start: LogIndex) { self.start = start }

        var end: LogIndex { LogIndex(start.raw + UInt64(sums.count - 1)) }

        mutating func append(_ hash: UInt32) {
            if sums.count == Self.entriesMax {
                sums.removeFirst(Self.entriesMax / 4)
                start = LogIndex(start.raw + UInt64(Self.entriesMax / 4))
            }
            sums.append(sums[sums.count - 1] &+ hash)
        }

        /// Returns the sum for the entries with `after < index ≤ through`, or nil unless the history
        /// covers them.
        func sum(after: LogIndex, through: LogIndex) -> UInt32? {
            guard start <= after, after < through, through <= end else { return nil }
            return sums[Int(through.raw - start.raw)] &- sums[Int(after.raw - start.raw)]
        }
    }

    /// A span for which another replica has reported a different hash.
    struct Dispute: Sendable {
        /// The span with this replica's hash.
        let own: RowHashReport.Span
        let sinceTick: UInt64
        /// The tick at which a different hash last arrived.
        var lastTick: UInt64
        /// The hashes that differ from this replica's.
        var hashes: [ReplicaID: UInt32] = [:]
    }

    /// The history, or nil while the replica's changes cannot be compared.
    var history: History?
    /// The end of the history at each of the last reports, oldest first.
    var reportedEnds: [LogIndex] = []
    var dispute: Dispute?
    /// Whether the replica has output the evidence of a dispute.
    var hasEvidence = false
}
