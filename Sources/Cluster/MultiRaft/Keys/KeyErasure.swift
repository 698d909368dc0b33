package import Encryption
package import Homeserver
package import Primitives

/// A state machine that chooses a node's next action in making destroyed keys unrecoverable
/// (crypto-shredding).
///
/// A destroyed key is removed from the state store and from memory immediately. Its wrapped form
/// remains in the key partition's log and in uncompacted table files, so an attacker with those
/// bytes, the cluster key ring and a root key could unwrap it. The leader therefore creates a new
/// wrap epoch. Once a majority holds that epoch, the key partition re-wraps its live keys under it.
/// Each node then removes the earlier data from its log and files, and drops the older epochs from
/// its key ring. When every node has done so, the key can no longer be unwrapped.
///
/// The next action is derived from the state store and the key rings, so a crash only loses the
/// step that it interrupts. This type only tracks steps that are safe to repeat. All keys that were
/// destroyed before a round begins share that round. The removal of a node also causes a round,
/// which replaces the wrap keys that the node may still hold.
package struct KeyErasure: Sendable {
    /// The node's current view of the cluster, from which the next action is derived.
    package struct Input: Sendable {
        /// The erasure progress of the key partition, according to this node's state store.
        package var rows: KeyErasureRow
        package var ring: ClusterKeyRing
        /// The epochs that each member holds, including this node.
        package var tracker: KeyEpochTracker
        /// Whether this node leads the key partition.
        package var isLeader: Bool
        package var now: MonotonicTime

        package init(
            _ rows: KeyErasureRow,
            _ ring: ClusterKeyRing,
            _ tracker: KeyEpochTracker,
            isLeader: Bool,
            now: MonotonicTime
        ) {
            self.rows = rows
            self.ring = ring
            self.tracker = tracker
            self.isLeader = isLeader
            self.now = now
        }
    }

    /// The next action for this node.
    package enum Action: Hashable, Sendable {
        /// Nothing is left to do on this node.
        case nothing
        /// Creates a new epoch. Only the leader does this, because the leader wraps keys under it.
        case beginEpoch(above: UInt32)
        /// The epoch has been created, but too few voters are known to hold it.
        case awaitMajority(WrapEpoch)
        case useEpoch(WrapEpoch)
        /// The stored keys are wrapped under an epoch that is not yet active on this node. Other
        /// nodes will transfer it.
        case awaitKeyRing(epoch: UInt32)
        /// The leader of the key partition performs the next step.
        case awaitLeader
        case rewrapKeys(under: UInt32)
        /// These members still need the log entries that are about to be removed.
        case awaitMembers([ReplicaID])
        case trimLog(through: LogIndex)
        case rewriteFiles
        case dropEpochs(before: UInt32)
    }

    /// The time for which log entries are retained for a lagging member, in nanoseconds (10
    /// minutes).
    ///
    /// The erasure cannot complete without that member in any case. After the timeout, the member
    /// must be sent the new start of the log.
    package static let memberWaitTimeout: UInt64 = 600_000_000_000

    /// The latest epochs for which this process has trimmed the log and rewritten the files.
    private var trimmed: UInt32 = 0
    private var rewritten: UInt32 = 0
    /// The time since which this node has waited for other members to apply the re-wrap under an
    /// epoch.
    private var waiting: (epoch: UInt32, since: MonotonicTime)?
    /// The time at which to call `next` again, even if no message arrives.
    package var due: MonotonicTime? {
        waiting.map { $0.since.adding(nanoseconds: Self.memberWaitTimeout) }
    }

    package init() {}

    /// Returns the action that this node should perform next.
    package mutating func next(_ input: Input) -> Action {
        let action = decide(input)
        if case .awaitMembers = action { return action }
        // The node is not waiting for any member, so no timeout applies.
        waiting = nil
        return action
    }

    private mutating func decide(_ input: Input) -> Action {
        let (rows, ring, tracker) = (input.rows, input.ring, input.tracker)
        let current = ring.currentWrapKey.epoch.number
        // This node was down or has not yet received the new epoch. Other nodes may drop the epoch
        // that it would wrap keys under.
        guard rows.epoch <= current else {
            let held = ring.begun(from: rows.epoch).last(where: tracker.isHeldByMajority)
            return held.map { .useEpoch($0) } ?? .awaitKeyRing(epoch: rows.epoch)
        }
        let obsolete = rows.obsoleteThrough
        guard obsolete > 0, ring.floor <= obsolete else { return .nothing }
        guard current > obsolete else {
            // A follower could count a majority of voters that have since been replaced.
            guard input.isLeader else { return .awaitLeader }
            let begun = ring.begun(from: obsolete + 1)
            if let held = begun.last(where: tracker.isHeldByMajority) { return .useEpoch(held) }
            if let last = begun.last { return .awaitMajority(last) }
            return .beginEpoch(above: obsolete)
        }
        guard rows.epoch > obsolete, rows.isComplete else {
            return input.isLeader ? .rewrapKeys(under: current) : .awaitLeader
        }
        // Each node performs the remaining steps independently.
        if trimmed < rows.epoch {
            let behind = tracker.behind(rewrapUnder: rows.epoch)
            guard behind.isEmpty || hasWaitTimedOut(rows.epoch, input.now) else {
                return .awaitMembers(behind)
            }
            return .trimLog(through: rows.begunAt.previous)
        }
        if rewritten < rows.epoch { return .rewriteFiles }
        return .dropEpochs(before: rows.epoch)
    }

    private mutating func hasWaitTimedOut(_ epoch: UInt32, _ now: MonotonicTime) -> Bool {
        if let waiting, waiting.epoch == epoch {
            return now >= waiting.since.adding(nanoseconds: Self.memberWaitTimeout)
        }
        waiting = (epoch, now)
        return false
    }

    /// Records that the log was trimmed, or the files were rewritten, for the re-wrap that `rows`
    /// describes.
    package mutating func finished(_ action: Action, _ rows: KeyErasureRow) {
        switch action {
        case .trimLog: trimmed = max(trimmed, rows.epoch)
        case .rewriteFiles: rewritten = max(rewritten, rows.epoch)
        default: break
        }
    }
}
