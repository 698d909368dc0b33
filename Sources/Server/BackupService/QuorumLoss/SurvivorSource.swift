import Backups
import Homeserver
import KeyValue
import MessageLog
import MultiRaft
import NodeRuntime
import Partitions
import Primitives
import Projections
import RocksKeyValue

/// What is left of a cluster, to go on from without its majority: of each partition the furthest log that any of these
/// nodes has.
struct SurvivorSource: RestoreSource {
    private static let chunkBytes = 1 << 20
    /// Where another node has more than this, it is the one to go on with.
    private static let tailBytesMax = 64 << 20
    /// Nodes that joined, and that nobody here has heard of.
    private static let lostNodesMax: UInt32 = 8

    /// The end of a partition as another node has it.
    private struct Tail {
        var records: [LogEntry]
        var node: NodeID
    }

    let manifest: SnapshotManifest
    let agreed: AgreedEnd?
    private let source: SnapshotSource
    private let cut: LogCut<RocksView>
    private let tails: [PartitionID: Tail]
    /// Folded to the end, which the rows that are served may not have reached.
    private let keys: StateReader
    /// Up to when a partition is whole, at least.
    let wholeUntil: [PartitionID: HybridTimestamp]
    /// How many records are known to be damaged here, or to be missing at the end.
    let damaged: [PartitionID: UInt64]
    /// How many could not be read.
    private(set) var lost: UInt64 = 0
    private var nextKey: UInt64? = 1
    private var left: ArraySlice<PartitionID>
    private var last: LogEntry?
    private var records: UInt64 = 0

    /// - Parameters:
    ///   - others: Nodes that are up, too.
    ///   - rows: Empty, of the key partition.
    init(
        _ source: SnapshotSource,
        others: [NodeID],
        by links: ClusterLinks,
        keys rows: inout RebuiltRows
    ) throws {
        self.source = source
        let all = try source.node.cutRemains()
        let tails = try Self.tails(source.node, all, others, links)
        let cut = all.ending(
            at: try all.partitions.reduce(into: [:]) { ends, partition in
                ends[partition] =
                    try tails[partition]?.records.first?.index.previous
                    ?? all.end(of: partition).index
            }
        )
        let keysEnd = try all.end(of: .keys).index
        try rows.fold(
            .keys,
            of: source.node.logView(),
            upTo: cut.end(of: .keys).index,
            forKeys: true
        )
        let more = try (tails[.keys]?.records ?? []).map { record in
            var input = try FoldInput(record)
            input.notice = nil
            return input
        }
        try rows.fold(more, of: .keys)
        keys = rows.reader(.keys)

        let clocks = try all.partitions.map {
            try max(all.end(of: $0).clock, tails[$0]?.records.last?.clock ?? .zero)
        }
        // What is out of service is what this is for.
        let history = try source.node.history(isServed: false)
        var manifest = try source.describe(at: clocks.max() ?? .zero, history: history)
        manifest.keyLogEnd = max(keysEnd, rows.end(of: .keys))
        manifest.lastNode = NodeID(
            max(manifest.lastNode.raw, others.map(\.raw).max() ?? 0) + Self.lostNodesMax
        )
        (self.manifest, self.cut, self.tails) = (manifest, cut, tails)
        // Records come in the order of their clocks, and what is closed has no more of them.
        let closed = ClosedTime.read(in: source.directory)
        var whole: [PartitionID: HybridTimestamp] = [:]
        var damaged: [PartitionID: UInt64] = [:]
        var agreed: [PartitionID: LogIndex] = [:]
        for partition in cut.partitions {
            let folded = try source.node.folded(partition)
            let end = try cut.end(of: partition).index
            let last = tails[partition]?.records.last?.index ?? end
            // Of keys, the rows are enough.
            let damage = try cut.damage(of: partition).filter { partition != .keys || $0 > folded }
            let missing = partition == .keys ? 0 : folded.raw - min(folded.raw, last.raw)
            damaged[partition] = UInt64(damage.count) + missing
            let sound = min(folded, end, damage.first?.previous ?? end)
            let known = damaged[partition] == 0 ? max(closed, source.node.closed(partition)) : .zero
            whole[partition] = max(known, try cut.clock(of: partition, at: sound))
            agreed[partition] = folded
        }
        (wholeUntil, self.damaged) = (whole, damaged)
        self.agreed = AgreedEnd(moment: whole.values.min() ?? .zero, ends: agreed)
        // The record first (`OwedLines.isOneCut`).
        left = ([.audit] + cut.partitions.filter { $0 != .keys && $0 != .audit })[...]
        try checkIsEnough()
    }

    /// Nothing can be made of a log that is gone, nor without the server's own keys.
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

    /// The next ones. Of those whose records are damaged, the rows may be there.
    private func keys(from first: UInt64) throws -> [(id: UInt64, wrapped: [UInt8])] {
        let limit = SnapshotSource.keysTogether
        let both = try [
            keys.wrappedKeys(first..<UInt64.max, limit: limit),
            source.node.storedView().reader(.keys).wrappedKeys(first..<UInt64.max, limit: limit),
        ]
        // Behind the end of one that is not over, it may have others.
        let end = both.filter { $0.count == limit }.compactMap { $0.last?.id }.min() ?? .max
        var found: [UInt64: [UInt8]] = [:]
        for (id, wrapped) in both.joined() where id <= end {
            // What was destroyed stays so.
            found[id] = found[id].map { $0.isEmpty || wrapped.isEmpty ? [] : $0 } ?? wrapped
        }
        return found.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    private static func tails(
        _ node: RocksNode,
        _ cut: LogCut<RocksView>,
        _ others: [NodeID],
        _ links: ClusterLinks
    ) throws -> [PartitionID: Tail] {
        var tails: [PartitionID: Tail] = [:]
        for other in others {
            for partition in cut.partitions {
                func ask(behind index: LogIndex) throws -> [LogEntry] {
                    let clock = try cut.clock(of: partition, at: index)
                    let found = try links.survivors.records(
                        of: partition,
                        behind: (index, clock),
                        at: other,
                        asking: node.number,
                        by: links,
                        bytesMax: tailBytesMax
                    )
                    if let found { return found }
                    throw CutFailure(
                        description: "Node \(other) has considerably more recent data than this "
                            + "node. Run `warbler cluster recover` on node \(other)."
                    )
                }
                guard let own = try cut.last(of: partition) else { continue }
                // Whoever has the last record of this node has all before it.
                var found = try ask(behind: own.index.previous)
                if found.first?.term == own.term {
                    found.removeFirst()
                } else {
                    found = try ask(behind: node.applied(partition))
                }
                guard let end = found.last else { continue }
                // As in an election: the later term, and then the longer log.
                let best = tails[partition]?.records.last ?? own
                if (best.term, best.index) < (end.term, end.index) {
                    tails[partition] = Tail(records: found, node: other)
                }
            }
        }
        return tails
    }

    var partitions: [PartitionID] { cut.partitions }

    /// The last record of a partition, and the other node that has it, if it is not here.
    func end(of partition: PartitionID) throws -> (index: LogIndex, node: NodeID?) {
        guard let tail = tails[partition], let last = tail.records.last else {
            return (try cut.end(of: partition).index, nil)
        }
        return (last.index, tail.node)
    }

    var recordTrouble: String? {
        damaged[.audit] == 0 ? nil : "the audit log contains corrupt entries"
    }

    func owedLines() throws -> OwedLines {
        var owed = OwedLines()
        owed.isOneCut = false
        try keys.outbox { target, sequence, message in
            if target == .audit { owed.note(message, numbered: sequence, of: .keys) }
            return true
        }
        return owed
    }

    var part: Double { Double(records) / Double(max(cut.records, 1)) }

    mutating func next() throws -> SnapshotItem? {
        if let first = nextKey {
            let rows = try keys(from: first)
            nextKey = rows.last.map { $0.id + 1 }
            if nextKey != nil { return .keys(try rows.map(source.open)) }
        }
        while let partition = left.first {
            var (entries, lost) = try cut.remains(
                of: partition,
                behind: last,
                maxBytes: Self.chunkBytes
            )
            if let first = entries.first, let end = entries.last {
                last = end
                records += UInt64(entries.count)
                self.lost += UInt64(lost)
                if first.index == LogIndex(1), first.kind == .lost,
                    let beginning = try source.node.beginning(of: partition)
                {
                    // Whoever folds it has to find the members there.
                    entries[0] = LogEntry(
                        term: first.term,
                        index: first.index,
                        kind: .incarnationBegun,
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
