package import Primitives
package import Projections

/// What the surviving nodes have reported about the Raft group of one partition.
package struct SurvivingGroup: Hashable, Sendable {
    package var partition: PartitionID
    package var replicas: [ReplicaID]
    /// The last entry of the most advanced log. The new leader must have this entry.
    package var term: Term
    package var index: LogIndex
    /// The highest commit index of each attempt. The last value belongs to the current attempt.
    package var commits: [LogIndex]
    /// Whether the most advanced log names voters of which no majority survives.
    package var lacksQuorum: Bool

    package init(
        _ partition: PartitionID,
        replicas: [ReplicaID] = [],
        term: Term = .zero,
        index: LogIndex = .zero,
        commits: [LogIndex],
        lacksQuorum: Bool = false
    ) {
        self.partition = partition
        self.replicas = replicas
        self.term = term
        self.index = index
        self.commits = commits
        self.lacksQuorum = lacksQuorum
    }

    /// Adds the report of another node.
    mutating func merge(_ other: SurvivingGroup) {
        replicas = (replicas + other.replicas).sorted()
        commits.append(max(commits.popLast() ?? .zero, other.commits.last ?? .zero))
        if (other.term, other.index) > (term, index) {
            (term, index, lacksQuorum) = (other.term, other.index, other.lacksQuorum)
        } else if (other.term, other.index) == (term, index), other.lacksQuorum {
            lacksQuorum = true
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.numbers(replicas.map(\.raw))
        writer.varint(term.raw)
        writer.varint(index.raw)
        writer.numbers(commits.map(\.raw))
        writer.bool(lacksQuorum)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        partition = PartitionID(try reader.u16())
        replicas = try reader.numbers(UInt64.self).map { ReplicaID($0) }
        term = Term(try reader.varint())
        index = LogIndex(try reader.varint())
        commits = try reader.numbers(UInt64.self).map { LogIndex($0) }
        lacksQuorum = try reader.bool()
    }
}

/// The state of the latest online recovery of a region, in the control partition.
///
/// The survivors restart the region's Raft groups from their learner copies. The control, key and
/// audit partitions must keep their quorums, and are never restarted.
///
/// 1. One log entry removes the region's nodes. Each survivor stores that it rejects them, and only
///    then reports its logs, so a region that was merely cut off can change no surviving log. Every
///    survivor must report, because an absent one could have entries that clients have read.
/// 2. A group whose most advanced log names no surviving majority elects that log unanimously. The
///    leader commits its whole log, and appends a *restart entry* that names three voters.
/// 3. The cluster reconciles the restarted partitions with the others.
///
/// The lost region may have committed further entries. For that reason:
/// - The restart entry records the highest index that a survivor knew to be committed, because
///   clients can hold later indexes in sync tokens.
/// - The partition discards its spare keys, and rejects blocks of keys from before the fence.
/// - New outbox messages have higher sequence numbers, and other partitions repeat their outboxes.
/// - New entries are later than the clocks and the closed timestamps of all survivors.
///
/// The recovery starts over with the next number if a survivor is removed or loses a replica, or if
/// a second region is recovered. Entries that only the removed survivor had are then lost too.
package struct RegionRecoveryRow: Row {
    /// The steps of a recovery, in order.
    package enum Phase: UInt8, Sendable, Comparable {
        /// The survivors store that they reject the removed nodes, and report their logs.
        case fencing = 1
        /// The survivors restart the Raft groups that have lost their quorum.
        case restarting = 2
        /// All groups accept writes, and the effects of the lost entries are being repaired.
        case reconciling = 3
        case complete = 4

        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    /// A number that increases with each recovery, and when a recovery starts over.
    package var number: UInt64
    package var region: String
    package var phase: Phase
    package var startedAt: WallTime
    /// The nodes that this recovery or an earlier one has removed. They keep their data and keys.
    package var fenced: [NodeID]
    /// The nodes whose messages the survivors reject: all that were removed when `number` was
    /// assigned.
    package var rejected: [NodeID] = []
    /// The nodes that were members when `number` was assigned.
    package var survivors: [NodeID] = []
    /// The survivors that have not confirmed the current phase.
    package var awaited: [NodeID] = []
    /// The partitions that are restarted. The list is incomplete during `fencing`.
    package var partitions: [PartitionID]
    package var groups: [SurvivingGroup] = []

    package init(
        number: UInt64,
        region: String,
        phase: Phase = .fencing,
        startedAt: WallTime = .zero,
        fenced: [NodeID] = [],
        partitions: [PartitionID] = []
    ) {
        self.number = number
        self.region = region
        self.phase = phase
        self.startedAt = startedAt
        self.fenced = fenced
        self.partitions = partitions
    }

    /// Returns the merged reports about a partition.
    package func group(_ partition: PartitionID) -> SurvivingGroup? {
        groups.first { $0.partition == partition }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(number)
        writer.string(region)
        writer.u8(phase.rawValue)
        writer.varint(startedAt)
        for nodes in [fenced, rejected, survivors, awaited] { writer.numbers(nodes.map(\.raw)) }
        writer.numbers(partitions.map(\.raw))
        writer.varint(groups.count)
        for group in groups { group.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        number = try reader.varint()
        region = try reader.string()
        let raw = try reader.u8()
        guard let phase = Phase(rawValue: raw) else { throw .unknownKind(UInt64(raw)) }
        self.phase = phase
        startedAt = try reader.wallTime()
        fenced = try reader.numbers(UInt32.self).map { NodeID($0) }
        rejected = try reader.numbers(UInt32.self).map { NodeID($0) }
        survivors = try reader.numbers(UInt32.self).map { NodeID($0) }
        awaited = try reader.numbers(UInt32.self).map { NodeID($0) }
        partitions = try reader.numbers(UInt16.self).map { PartitionID($0) }
        groups = try reader.list(limit: Int(UInt16.max), SurvivingGroup.init(from:))
    }
}

/// A fact that records the start or the progress of a region's recovery.
package struct RegionRecoverySet: FactPayload {
    package static var kind: UInt8 { 84 }
    package var restoreRule: RestoreRule { .undo }
    package var row: RegionRecoveryRow

    package init(_ row: RegionRecoveryRow) { self.row = row }

    package func encode(into writer: inout ByteWriter) { row.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        row = try RegionRecoveryRow(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // Syncs must stop at the cuts before any index is reused.
        if row.phase == .restarting, try rows[rows.keys.regionRecovery]?.phase != .restarting {
            rows.notify(.partitionReplaced(.control))
        }
        rows.put(rows.keys.regionRecovery, row)
    }
}

extension Projector {
    /// Skips the restarts of an unfinished recovery, because a restore has replaced all Raft groups.
    package mutating func skipPendingRestarts() throws {
        if try self[keys.regionRecovery]?.phase ?? .complete < .reconciling {
            notify(.partitionReplaced(.control))
        }
        try change(keys.regionRecovery) { row in
            (row.phase, row.awaited) = (max(row.phase, .reconciling), [])
        }
    }
}

extension StateKeys {
    var regionRecovery: RowKey<RegionRecoveryRow> { RowKey(key(.regionRecovery)) }
}

extension StateReader {
    /// Returns the latest recovery of a region. Valid only on the control partition.
    package func regionRecovery() throws -> RegionRecoveryRow? { try self[keys.regionRecovery] }
}

extension ByteWriter {
    fileprivate mutating func numbers(_ values: [some UnsignedInteger]) {
        varint(values.count)
        for value in values { varint(UInt64(value)) }
    }
}

extension ByteReader {
    fileprivate mutating func numbers<Number: UnsignedInteger>(
        _: Number.Type
    ) throws(DecodeError) -> [Number] {
        try list(limit: Int(UInt16.max)) { reader throws(DecodeError) in
            guard let number = Number(exactly: try reader.varint()) else {
                throw .invalid("a number is too large")
            }
            return number
        }
    }
}
