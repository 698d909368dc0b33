package import Encryption
package import Homeserver
package import Primitives

/// How destroyed keys become unrecoverable (architecture 2.6): says what one node does next.
///
/// A destroyed key leaves rows and memory at once. Its wrapped form still stands in the key
/// partition's log and in tables that were not compacted yet, so somebody with old bytes, the
/// cluster's ring and a root key could unwrap it. So a new wrap epoch begins and, once a majority
/// holds it, the key partition states its live keys again under it. Then each node removes what
/// lies before that from its log and files, and drops the older epochs from its ring: when every
/// node has, nothing unwraps the key any more.
///
/// What comes next follows from rows and rings, so a crash at any point costs nothing but the step
/// it interrupted. Kept here is only what may be done twice. Keys destroyed before a round begins
/// share it.
package struct KeyErasure: Sendable {
    /// What a node knows.
    package struct Situation: Sendable {
        /// How far the key partition is, by this node's rows.
        package var rows: KeyErasureRow
        package var ring: ClusterRing
        /// Who holds what, this node included.
        package var census: RingCensus
        /// Whether this node leads the key partition.
        package var leads: Bool
        package var now: MonotonicTime

        package init(
            _ rows: KeyErasureRow,
            _ ring: ClusterRing,
            _ census: RingCensus,
            leads: Bool,
            now: MonotonicTime
        ) {
            self.rows = rows
            self.ring = ring
            self.census = census
            self.leads = leads
            self.now = now
        }
    }

    package enum Action: Hashable, Sendable {
        /// Nothing is left to do on this node.
        case nothing
        /// One node begins an epoch: whoever would wrap under it.
        case beginEpoch(above: UInt32)
        /// Too few voters are known to hold an epoch that was begun.
        case awaitMajority(WrapEpoch)
        case useEpoch(WrapEpoch)
        /// The rows are wrapped under an epoch that is not in use here yet: others hand it over.
        case awaitRing(epoch: UInt32)
        /// What comes next is for whoever leads the key partition.
        case awaitLeader
        case restateKeys(under: UInt32)
        /// These would not find the records that they need.
        case awaitMembers([ReplicaID])
        case trimLog(through: LogIndex)
        case rewriteFiles
        case dropEpochs(before: UInt32)
    }

    /// Records that a member still needs are kept for it so long, in nanoseconds: 10 minutes. The
    /// erasure is not final without it anyway. After that it has to be given the log's new
    /// beginning.
    package static let patience: UInt64 = 600_000_000_000

    /// Epochs for which this process trimmed the log and rewrote the files.
    private var trimmed: UInt32 = 0
    private var rewritten: UInt32 = 0
    /// When this node had the restatement under an epoch, and others had not.
    private var waiting: (epoch: UInt32, since: MonotonicTime)?
    /// When to ask again although nothing was heard.
    package var due: MonotonicTime? { waiting.map { $0.since.adding(nanoseconds: Self.patience) } }

    package init() {}

    package mutating func next(_ situation: Situation) -> Action {
        let action = decide(situation)
        if case .awaitMembers = action { return action }
        // Nobody is waited for, so nothing is due.
        waiting = nil
        return action
    }

    private mutating func decide(_ situation: Situation) -> Action {
        let (rows, ring, census) = (situation.rows, situation.ring, situation.census)
        let current = ring.wrapper.epoch.number
        // This node was away, or has not heard yet: the others may drop what it would wrap under.
        guard rows.epoch <= current else {
            let held = ring.begun(from: rows.epoch).last(where: census.isHeldByMajority)
            return held.map { .useEpoch($0) } ?? .awaitRing(epoch: rows.epoch)
        }
        guard rows.destroyedUnder > 0, ring.floor <= rows.destroyedUnder else { return .nothing }
        guard current > rows.destroyedUnder else {
            let begun = ring.begun(from: rows.destroyedUnder + 1)
            if let held = begun.last(where: census.isHeldByMajority) { return .useEpoch(held) }
            if let last = begun.last { return .awaitMajority(last) }
            return situation.leads ? .beginEpoch(above: rows.destroyedUnder) : .awaitLeader
        }
        guard rows.epoch > rows.destroyedUnder, rows.isComplete else {
            return situation.leads ? .restateKeys(under: current) : .awaitLeader
        }
        // From here on each node is on its own.
        if trimmed < rows.epoch {
            let behind = census.behind(restatementUnder: rows.epoch)
            guard behind.isEmpty || isPatienceOver(rows.epoch, situation.now) else {
                return .awaitMembers(behind)
            }
            return .trimLog(through: rows.begunAt.previous)
        }
        if rewritten < rows.epoch { return .rewriteFiles }
        return .dropEpochs(before: rows.epoch)
    }

    private mutating func isPatienceOver(_ epoch: UInt32, _ now: MonotonicTime) -> Bool {
        if let waiting, waiting.epoch == epoch {
            return now >= waiting.since.adding(nanoseconds: Self.patience)
        }
        waiting = (epoch, now)
        return false
    }

    /// The log lies trimmed, or the files rewritten, behind the restatement of which `rows` tell.
    package mutating func finished(_ action: Action, _ rows: KeyErasureRow) {
        switch action {
        case .trimLog: trimmed = max(trimmed, rows.epoch)
        case .rewriteFiles: rewritten = max(rewritten, rows.epoch)
        default: break
        }
    }
}
