import BackupFormat
import ClusterService
import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import NodeStorage
import Partitions
import Primitives
import Projections
import RaftSnapshots
import RocksKeyValue

/// The restore source for quorum loss recovery. For each partition it uses the most up-to-date log
/// of any surviving node.
struct QuorumLossRecoverySource: RestoreSource {
    private static let chunkBytes = 1 << 20
    /// If another node has more additional data than this, the recovery should run on that node.
    private static let tailBytesMax = 64 << 20
    /// The number of node IDs to skip, for nodes that joined without the survivors' knowledge.
    private static let lostNodesMax: UInt32 = 8

    /// The last entries of a partition, as another node has them.
    private struct Tail {
        var records: [LogEntry]
        var node: NodeID
    }

    let manifest: SnapshotManifest
    var agreed: AgreedEnd?
    let hasStolenSignature = false
    let isConsistentCut = false
    private let source: SnapshotSource
    private let cut: LogCut<RocksView>
    private let tails: [PartitionID: Tail]
    private var snapshots: [PartitionID: SurvivingSnapshot]
    /// The key partition replayed to its end, which the live state store may not have reached.
    private let keys: StateReader
    /// The time up to which each partition is known to be complete.
    let completeUntil: [PartitionID: HybridTimestamp]
    /// The number of entries in each partition that are known to be corrupt here or missing at the
    /// end.
    let corruptCounts: [PartitionID: UInt64]
    /// The number of entries that could not be read.
    private(set) var lost: UInt64 = 0
    private var nextKey: UInt64? = 1
    private var left: ArraySlice<PartitionID>
    private var last: LogEntry?
    private var records: UInt64 = 0

    /// Creates the source.
    ///
    /// - Parameter others: The other nodes that are up.
    /// - Parameter rows: An empty store for the key partition.
    init(
        _ source: SnapshotSource,
        others: [NodeID],
        by links: ClusterLinks,
        keys rows: inout RebuiltRows
    ) throws {
        self.source = source
        // During a dry run, partitions with a quorum keep advancing. Read their progress before the
        // logs, so that the logs cover it.
        let closed = ClosedTimestampFile.read(links.seal)
        var closedAt: [PartitionID: HybridTimestamp] = [:]
        var agreed: [PartitionID: LogIndex] = [:]
        for partition in source.node.map.groups {
            closedAt[partition] = max(closed, source.node.closedTimestamp(partition))
            agreed[partition] = try source.node.storedAppliedIndex(partition)
        }
        let stored = source.node.storedView()
        let all = try source.node.cutForSalvage()
        var snapshots: [PartitionID: SurvivingSnapshot] = [:]
        for partition in source.node.map.shipped {
            let rows = stored.reader(partition)
            snapshots[partition] = try SurvivingSnapshot(
                of: partition,
                in: all,
                rows: rows,
                layout: source.node.layout
            )
        }
        let starts = snapshots.mapValues(\.snapshot.index)
        // A Raft snapshot contains only committed entries.
        agreed.merge(starts, uniquingKeysWith: max)
        self.snapshots = snapshots
        let tails = try Self.tails(source.node, all, after: starts, others, links)
        let cut = all.ending(
            at: try all.partitions.reduce(into: [:]) { ends, partition in
                ends[partition] =
                    try tails[partition]?.records.first?.index.previous
                    ?? all.end(of: partition).index
            }
        )
        let keysEnd = try all.end(of: .keys).index
        try rows.apply(
            .keys,
            of: source.node.logView(),
            upTo: cut.end(of: .keys).index,
            forKeys: true
        )
        let more = try (tails[.keys]?.records ?? []).map { record in
            var input = try ApplyInput(record)
            input.controlChange = nil
            return input
        }
        try rows.apply(more, of: .keys)
        keys = rows.reader(.keys)

        let clocks =
            try all.partitions.map {
                try max(all.end(of: $0).clock, tails[$0]?.records.last?.clock ?? .zero)
            } + snapshots.values.map(\.snapshot.tail.clock)
        // Recovery must also read partitions that are unavailable.
        let history = try source.node.historyID(isServed: false)
        var manifest = try source.describe(at: clocks.max() ?? .zero, history: history)
        manifest.keyLogEnd = max(keysEnd, rows.end(of: .keys))
        manifest.lastNode = NodeID(
            max(manifest.lastNode.raw, others.map(\.raw).max() ?? 0) + Self.lostNodesMax
        )
        (self.manifest, self.cut, self.tails) = (manifest, cut, tails)
        // Entries are in timestamp order, and none can be added before the closed timestamp.
        var whole: [PartitionID: HybridTimestamp] = [:]
        var corruptCounts: [PartitionID: UInt64] = [:]
        for partition in cut.partitions {
            let applied = agreed[partition] ?? .zero
            let end = try cut.end(of: partition).index
            let last = tails[partition]?.records.last?.index ?? end
            // For keys that were already applied, the state store is sufficient. The same is true
            // of a Raft snapshot for the entries that it covers.
            let corruption = try cut.corruptIndexes(of: partition).filter {
                $0 > (partition == .keys ? applied : starts[partition] ?? .zero)
            }
            let missing = partition == .keys ? 0 : applied.raw - min(applied.raw, last.raw)
            corruptCounts[partition] = UInt64(corruption.count) + missing
            let sound = min(applied, end, corruption.first?.previous ?? end)
            let known = corruptCounts[partition] == 0 ? closedAt[partition] ?? .zero : .zero
            whole[partition] = max(known, try cut.clock(of: partition, at: sound))
        }
        (completeUntil, self.corruptCounts) = (whole, corruptCounts)
        self.agreed = AgreedEnd(pointInTime: whole.values.min() ?? .zero, ends: agreed)
        // The audit partition must come first (see `PendingAuditEntries.isConsistentCut`).
        left = ([.audit] + cut.partitions.filter { $0 != .keys && $0 != .audit })[...]
        try checkIsEnough()
    }

    /// Throws if a log is missing entirely or the server keys are lost, because recovery is then
    /// impossible.
    private func checkIsEnough() throws {
        if let gone = try left.first(where: { try end(of: $0).index == .zero }) {
            throw CutFailure(
                description:
                    "This node has no log entries for partition \(gone). Run the "
                    + "recovery on another node, or restore from a backup."
            )
        }
        guard let first = try keys(from: 1).first, first.id == 1, !first.wrapped.isEmpty else {
            throw CutFailure(
                description:
                    "The server's internal keys are missing on this node. Run the "
                    + "recovery on another node, or restore from a backup."
            )
        }
    }

    /// Returns the next batch of keys. The state store may still have keys whose log entries are
    /// corrupt.
    private func keys(from first: UInt64) throws -> [(id: UInt64, wrapped: [UInt8])] {
        let limit = SnapshotSource.keyBatchSize
        let both = try [
            keys.wrappedKeys(first..<UInt64.max, limit: limit),
            source.node.storedView().reader(.keys).wrappedKeys(first..<UInt64.max, limit: limit),
        ]
        // A source that filled its batch may have more keys after its last one.
        let end = both.filter { $0.count == limit }.compactMap { $0.last?.id }.min() ?? .max
        var found: [UInt64: [UInt8]] = [:]
        for (id, wrapped) in both.joined() where id <= end {
            // A key that either source destroyed stays destroyed.
            found[id] = found[id].map { $0.isEmpty || wrapped.isEmpty ? [] : $0 } ?? wrapped
        }
        return found.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    private static func tails(
        _ node: RocksNode,
        _ cut: LogCut<RocksView>,
        after starts: [PartitionID: LogIndex],
        _ others: [NodeID],
        _ links: ClusterLinks
    ) throws -> [PartitionID: Tail] {
        var tails: [PartitionID: Tail] = [:]
        for other in others {
            for partition in cut.partitions {
                func fetch(behind index: LogIndex) throws -> [LogEntry]? {
                    let clock = try cut.clock(of: partition, at: index)
                    return try links.survivors.entries(
                        of: partition,
                        after: (index, clock),
                        at: other,
                        requester: node.number,
                        by: links,
                        bytesMax: tailBytesMax
                    )
                }
                guard let own = try cut.lastID(of: partition) else { continue }
                // A node that has this node's last entry also has all earlier ones (Raft's log
                // matching property).
                var found = try fetch(behind: own.index.previous)
                if found?.first?.term == own.term {
                    found?.removeFirst()
                } else {
                    let committed = max(node.applied(partition), starts[partition] ?? .zero)
                    found = try fetch(behind: min(committed, own.index))
                }
                guard let found else {
                    throw CutFailure(
                        description: "Node \(other) has considerably more recent data than this "
                            + "node. Run `warbler cluster recover` on node \(other)."
                    )
                }
                guard let end = found.last else { continue }
                // As in an election, prefer the later term and then the longer log.
                let best = tails[partition]?.records.last.map { ($0.term, $0.index) }
                if (best ?? (own.term, own.index)) < (end.term, end.index) {
                    tails[partition] = Tail(records: found, node: other)
                }
            }
        }
        return tails
    }

    var partitions: [PartitionID] { cut.partitions }

    /// Returns the last index of a partition and, if this node lacks that entry, the node that has
    /// it.
    func end(of partition: PartitionID) throws -> (index: LogIndex, node: NodeID?) {
        guard let tail = tails[partition], let last = tail.records.last else {
            return (try cut.end(of: partition).index, nil)
        }
        return (last.index, tail.node)
    }

    var auditError: String? {
        corruptCounts[.audit] == 0 ? nil : "the audit log contains corrupt entries"
    }

    func pendingAuditEntries() throws -> PendingAuditEntries {
        var pending = PendingAuditEntries()
        pending.isConsistentCut = isConsistentCut
        try keys.outbox { target, sequence, message in
            if target == .audit { pending.add(message, numbered: sequence, of: .keys) }
            return true
        }
        return pending
    }

    var progress: Double { Double(records) / Double(max(cut.entryCount, 1)) }

    mutating func next() throws -> SnapshotItem? {
        if let first = nextKey {
            let rows = try keys(from: first)
            nextKey = rows.last.map { $0.id + 1 }
            if nextKey != nil { return .keys(try rows.map(source.open)) }
        }
        while let partition = left.first {
            if last == nil, let start = snapshots[partition] {
                last = start.lastEntry
                return .raftSnapshot(start.snapshot)
            }
            let cut = self.cut
            if let chunk = try snapshots[partition]?.next(in: cut) { return chunk }
            var (entries, lost) = try cut.salvageEntries(
                of: partition,
                after: last,
                maxBytes: Self.chunkBytes
            )
            if let first = entries.first, let end = entries.last {
                last = end
                records += UInt64(entries.count)
                self.lost += UInt64(lost)
                if first.index == LogIndex(1), first.kind == .lost,
                    let beginning = try source.node.beginning(of: partition)
                {
                    // The first entry must contain the initial membership for the replay.
                    entries[0] = LogEntry(
                        term: first.term,
                        index: first.index,
                        kind: .timelineStarted,
                        clock: first.clock,
                        body: beginning
                    )
                }
                return .records(partition, entries)
            }
            left.removeFirst()
            last = nil
            if let tail = tails[partition] { return .records(partition, tail.records) }
        }
        return nil
    }
}
