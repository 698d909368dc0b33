import Homeserver
import Partitions
import Primitives
import Projections
import RaftSnapshots

/// A checker of what the nodes may do at the cluster's feature level. It takes the level and the
/// members from the committed log of the control partition.
struct FeatureLevelChecker {
    /// The finalized level.
    private(set) var level: FeatureLevel
    /// The highest level that a stored entry sets, whether or not that entry is committed.
    private var proposedLevel = FeatureLevel.latest
    /// The nodes that have been added and not removed.
    private(set) var members: Set<NodeID>

    init(initialNodes: Int, level: FeatureLevel) {
        self.level = level
        members = Set((1...initialNodes).map { NodeID(UInt32($0)) })
    }

    /// Checks something that a node has stored or sent.
    func check(_ required: FeatureLevel, of subject: @autoclosure () -> String) throws(Violation) {
        guard required > level else { return }
        throw Violation(
            "nothing stored or sent needs more than the finalized level",
            "\(subject()) needs level \(required), but the cluster is at level \(level)"
        )
    }

    /// Checks a fact that has reached a disk.
    mutating func observe(stored fact: Fact, at entry: LogEntryObserver.EntryLocation) throws {
        if case .featureLevelSet(let set) = fact { proposedLevel = max(proposedLevel, set.level) }
        try check(fact.requiredLevel, of: "entry \(entry.index) of \(entry.partition)")
    }

    /// Follows a committed entry, and checks that all members have recorded any level that it sets.
    mutating func observe(committed entry: ApplyInput, _ nodes: [SimulatedNode]) throws(Violation) {
        for fact in entry.facts {
            switch fact {
            case .nodeChanged(let change) where change.state.isRemoved: members.remove(change.node)
            case .nodeChanged(let change): members.insert(change.node)
            case .featureLevelSet(let set):
                for node in nodes where members.contains(node.id) && node.recordedLevel < set.level
                {
                    throw Violation(
                        "the feature level never exceeds what any member has recorded",
                        "entry \(entry.index) sets level \(set.level), but node \(node.id) has "
                            + "recorded level \(node.recordedLevel)"
                    )
                }
                level = max(level, set.level)
            default: break
            }
        }
    }

    /// Checks that a node that has stopped on an unknown format is too old for the cluster.
    func check(_ error: UnsupportedFormat, stops node: SimulatedNode) throws(Violation) {
        guard node.release.levels.contains(proposedLevel) else { return }
        throw Violation(
            "no node that supports the feature level stops because of a format",
            "node \(node.id) runs \(node.release.version) and stopped: \(error)"
        )
    }

    /// Checks what has happened to a node's logs since the previous call.
    ///
    /// - Parameter hasLostData: Whether a fault explains the replacement of a replica.
    func checkLogs(of node: SimulatedNode, hasLostData: Bool) throws(Violation) {
        for (slot, partition) in node.disk.slots.partitions.enumerated() {
            let changes = node.disk.durable[slot].takeChanges()
            var name: String { "\(partition) on node \(node.id)" }
            guard hasLostData || !changes.isReplaced else {
                throw Violation(
                    "a replica is replaced only if it has lost data",
                    "the replica of \(name), which runs \(node.release.version), was replaced"
                )
            }
            guard partition.hasRaftSnapshots else { continue }
            if let snapshot = node.disk.durable[slot].snapshots.current {
                try check(snapshot.requiredLevel, of: "the Raft snapshot of \(name)")
            }
            guard !changes.isTruncated || node.release.layout.level <= level else {
                throw Violation(
                    "a node with a new row layout keeps its log until finalization",
                    "the log of \(name) was truncated at level \(level)"
                )
            }
        }
    }
}
