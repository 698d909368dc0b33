import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import Partitions
import Primitives
import Projections

/// Every log entry of a node's partitions with its timestamp, used to check that a point-in-time
/// restore is consistent at any time.
struct History {
    struct TimedEntry {
        var partition: PartitionID
        var index: LogIndex
        var term: Term
        var clock: HybridTimestamp
        var facts: [Fact]
        /// The local time at which the entry was proposed.
        var milliseconds: UInt64
    }

    /// An inconsistency in the state obtained by cutting all logs at one timestamp.
    enum Flaw: Hashable {
        /// Timestamps decreased along a log, so the log cannot be cut by timestamp.
        case clockWentBack(PartitionID)
        /// The target applied a message that the source has not queued.
        case effectWithoutCause(from: PartitionID, to: PartitionID)
        /// A message is neither applied by the target nor queued at the source.
        case messageNowhere(from: PartitionID, to: PartitionID)
        /// The account and the room disagree on a membership, and no queued message corrects it.
        case membershipsDiffer
        /// A room has a member whose account does not exist, although the client had seen that
        /// account.
        case memberWithoutAccount
        case sealedUnderNoKey
    }

    /// The entries of each partition, in log order.
    private(set) var logs: [PartitionID: [TimedEntry]] = [:]

    init(_ host: TestScheduler) throws {
        try self.init(host.partitions, on: host.disks, proposedAt: host.proposedAt)
    }

    init(
        _ partitions: [PartitionID],
        on disks: Disks,
        proposedAt: [PartitionID: [LogIndex: UInt64]] = [:]
    ) throws {
        for partition in partitions {
            let log = try MessageLog.recover(partition, from: disks.log, watermark: nil).log
            let range = log.firstIndex..<log.lastIndex.next
            guard !range.isEmpty else { continue }
            logs[partition] = try log.entries(range, maxBytes: .max).map { entry in
                TimedEntry(
                    partition: partition,
                    index: entry.index,
                    term: entry.term,
                    clock: entry.clock,
                    facts: try ApplyInput(entry).facts,
                    milliseconds: proposedAt[partition]?[entry.index] ?? 0
                )
            }
        }
    }

    /// Returns the history with the timestamps that it would have if partitions ignored the clocks
    /// of incoming messages.
    func withoutCarriedClocks() -> History {
        var copy = self
        for partition in logs.keys {
            var clock = HybridClock()
            for offset in copy.logs[partition]!.indices {
                let now = copy.logs[partition]![offset].milliseconds
                copy.logs[partition]![offset].clock = clock.next(now: WallTime(milliseconds: now))
            }
        }
        return copy
    }

    /// Cuts all logs at every timestamp that occurs, applies the prefixes and returns the
    /// inconsistencies found.
    func flaws(_ map: PartitionMap) throws -> Set<Flaw> {
        var flaws: Set<Flaw> = []
        for (partition, log) in logs {
            for (one, next) in zip(log, log.dropFirst()) where next.clock < one.clock {
                flaws.insert(.clockWentBack(partition))
            }
        }
        guard flaws.isEmpty else { return flaws }
        let all = logs.values.joined().sorted {
            ($0.clock, $0.partition, $0.index) < ($1.clock, $1.partition, $1.index)
        }
        // Each cut continues from the state of the previous one.
        var cut = Cut(map, Array(logs.keys))
        for (offset, record) in all.enumerated() {
            try cut.apply(record)
            let isLast = offset + 1 == all.count || all[offset + 1].clock > record.clock
            if isLast { flaws.formUnion(try cut.flaws()) }
        }
        return flaws
    }
}

/// The state of all partitions after applying a prefix of each log.
private struct Cut {
    typealias Store = MemoryKeyValueStore

    let map: PartitionMap
    let partitions: [PartitionID]
    let store = Store(families: [.state], durability: .noWAL())
    private var projectors: [PartitionID: Projector] = [:]

    init(_ map: PartitionMap, _ partitions: [PartitionID]) {
        self.map = map
        self.partitions = partitions.sorted()
        for partition in partitions {
            projectors[partition] = Projector(space: .first(of: partition), store: store)
        }
    }

    mutating func apply(_ record: History.TimedEntry) throws {
        try projectors[record.partition]!.apply(
            record.facts,
            at: record.index,
            term: record.term,
            clock: record.clock
        )
        try store.write(projectors[record.partition]!.takeBatch().0, sync: false)
        projectors[record.partition]!.written()
    }

    private func reader(_ partition: PartitionID) -> StateReader {
        StateReader(.first(of: partition), store)
    }

    func flaws() throws -> Set<History.Flaw> {
        var flaws: Set<History.Flaw> = []
        for source in partitions {
            let reader = reader(source)
            let waiting = try messages(of: source, &flaws)
            for roomID in try rooms(of: source) { try check(at: roomID, waiting, &flaws) }
            try reader.accounts { user, account in
                if !isKey(account.keyID) { flaws.insert(.sealedUnderNoKey) }
                return true
            }
        }
        return flaws
    }

    /// Returns the facts in a partition's outbox that their target has not yet applied.
    private func messages(
        of source: PartitionID,
        _ flaws: inout Set<History.Flaw>
    ) throws -> [Fact] {
        let from = reader(source)
        var queued: [PartitionID: [UInt64: Fact]] = [:]
        try from.outbox { target, sequence, message in
            var bytes = ByteReader(message)
            queued[target, default: [:]][sequence] = try? Fact(from: &bytes)
            return true
        }
        var waiting: [Fact] = []
        for target in partitions {
            let sent = try from.counter(from.keys.outboxNext(target))
            let to = reader(target)
            let appliedSequence = try to.counter(to.keys.inboxSequence(source))
            guard appliedSequence <= sent else {
                flaws.insert(.effectWithoutCause(from: source, to: target))
                continue
            }
            for sequence in appliedSequence..<sent {
                if let fact = queued[target]?[sequence + 1] {
                    waiting.append(fact)
                } else {
                    flaws.insert(.messageNowhere(from: source, to: target))
                }
            }
        }
        return waiting
    }

    private func rooms(of partition: PartitionID) throws -> [RoomID] {
        let reader = reader(partition)
        return try reader.named(reader.keys.rooms, as: RoomID.self).map(\.name)
    }

    private func check(
        at roomID: RoomID,
        _ waiting: [Fact],
        _ flaws: inout Set<History.Flaw>
    ) throws {
        let reader = reader(map.partition(of: roomID))
        guard let room = try reader.room(roomID) else { return }
        if !isKey(room.keyID) { flaws.insert(.sealedUnderNoKey) }
        var members: [UserID: String] = [:]
        try reader.states(of: room, type: "m.room.member") { placed in
            members[UserID(trusted: placed.event.stateKey?.raw ?? "")] = membershipValue(
                placed.event
            )
            return true
        }
        for (user, membership) in members {
            let home = self.reader(map.partition(of: user))
            if try home.account(user) == nil { flaws.insert(.memberWithoutAccount) }
            var known = try home.membership(user, roomID)?.membership
            for case .membershipChanged(let note) in waiting
            where note.userID == user && note.roomID == roomID { known = note.membership }
            if known != membership { flaws.insert(.membershipsDiffer) }
        }
    }

    private func isKey(_ id: UInt64) -> Bool {
        (try? reader(.keys).wrappedKey(id)) != nil
    }
}
