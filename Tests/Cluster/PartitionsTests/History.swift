import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import Partitions
import Primitives
import Projections

/// Every record that the partitions of a host made, each with its clock: what a backup to any moment
/// is cut from.
struct History {
    struct Record {
        var partition: PartitionID
        var index: LogIndex
        var term: Term
        var clock: HybridTimestamp
        var facts: [Fact]
        /// Local time when it was proposed.
        var milliseconds: UInt64
    }

    /// What is wrong with the rows folded from logs that were cut at one clock.
    enum Flaw: Hashable {
        /// Along a log clocks only grow, or it could not be cut by them.
        case clockWentBack(PartitionID)
        /// The target folded a message that the source has not queued.
        case effectWithoutCause(from: PartitionID, to: PartitionID)
        /// Neither folded by the target nor waiting at the source.
        case messageNowhere(from: PartitionID, to: PartitionID)
        /// The account does not say what the room says, and no message on its way tells it.
        case membershipsDiffer
        /// A client did this after it saw that account.
        case memberWithoutAccount
        case sealedUnderNoKey
    }

    /// By partition, in the order of its log.
    private(set) var logs: [PartitionID: [Record]] = [:]

    init(_ host: TestHost) throws {
        try self.init(host.partitions, on: host.disks, proposedAt: host.proposedAt)
    }

    init(
        _ partitions: [PartitionID],
        on disks: Disks,
        proposedAt: [PartitionID: [LogIndex: UInt64]] = [:]
    ) throws {
        for partition in partitions {
            let log = try MessageLog.recover(partition, from: disks.log, mark: nil).log
            let range = log.firstIndex..<log.lastIndex.next
            guard !range.isEmpty else { continue }
            logs[partition] = try log.entries(range, maxBytes: .max).map { entry in
                Record(
                    partition: partition,
                    index: entry.index,
                    term: entry.term,
                    clock: entry.clock,
                    facts: try FoldInput(entry).facts,
                    milliseconds: proposedAt[partition]?[entry.index] ?? 0
                )
            }
        }
    }

    /// The same, as it would be if no partition took over the clock of what it was told.
    func withoutCarriedClocks() -> History {
        var copy = self
        for partition in logs.keys {
            var clock = HybridClock()
            for place in copy.logs[partition]!.indices {
                let now = copy.logs[partition]![place].milliseconds
                copy.logs[partition]![place].clock = clock.next(now: WallTime(milliseconds: now))
            }
        }
        return copy
    }

    /// Cuts all logs at every clock there is, folds what is left, and looks at it.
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
        // A longer cut goes on from the rows of the one before it.
        var cut = Cut(map, Array(logs.keys))
        for (place, record) in all.enumerated() {
            try cut.fold(record)
            let isLast = place + 1 == all.count || all[place + 1].clock > record.clock
            if isLast { flaws.formUnion(try cut.flaws()) }
        }
        return flaws
    }
}

/// Rows of all partitions, folded from logs that were cut.
private struct Cut {
    typealias Store = MemoryKeyValueStore

    let map: PartitionMap
    let partitions: [PartitionID]
    let store = Store(families: [.state], durability: .noWAL())
    private var folders: [PartitionID: RowFolder] = [:]

    init(_ map: PartitionMap, _ partitions: [PartitionID]) {
        self.map = map
        self.partitions = partitions.sorted()
        for partition in partitions {
            folders[partition] = RowFolder(space: .first(of: partition), store: store)
        }
    }

    mutating func fold(_ record: History.Record) throws {
        try folders[record.partition]!.fold(
            record.facts,
            at: record.index,
            term: record.term,
            clock: record.clock
        )
        try store.write(folders[record.partition]!.takeBatch().0, sync: false)
        folders[record.partition]!.written()
    }

    private func reader(_ partition: PartitionID) -> StateReader {
        StateReader(.first(of: partition), store)
    }

    func flaws() throws -> Set<History.Flaw> {
        var flaws: Set<History.Flaw> = []
        for source in partitions {
            let reader = reader(source)
            let waiting = try messages(of: source, &flaws)
            for roomID in try rooms(of: source) { try look(at: roomID, waiting, &flaws) }
            try reader.accounts { user, account in
                if !isKey(account.keyID) { flaws.insert(.sealedUnderNoKey) }
                return true
            }
        }
        return flaws
    }

    /// The facts that wait in one partition's outbox and are not folded by their target.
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
            let folded = try to.counter(to.keys.inboxSequence(source))
            guard folded <= sent else {
                flaws.insert(.effectWithoutCause(from: source, to: target))
                continue
            }
            for sequence in folded..<sent {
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

    private func look(
        at roomID: RoomID,
        _ waiting: [Fact],
        _ flaws: inout Set<History.Flaw>
    ) throws {
        let reader = reader(map.partition(of: roomID))
        guard let room = try reader.room(roomID) else { return }
        if !isKey(room.keyID) { flaws.insert(.sealedUnderNoKey) }
        var members: [UserID: String] = [:]
        try reader.states(of: room, type: "m.room.member") { placed in
            members[UserID(trusted: placed.event.stateKey?.raw ?? "")] = membershipWord(
                placed.event
            )
            return true
        }
        for (user, membership) in members {
            let home = self.reader(map.partition(of: user))
            if try home.account(user) == nil { flaws.insert(.memberWithoutAccount) }
            var known = try home.membership(user, roomID)?.membership
            for case .membershipNoted(let note) in waiting
            where note.userID == user && note.roomID == roomID { known = note.membership }
            if known != membership { flaws.insert(.membershipsDiffer) }
        }
    }

    private func isKey(_ id: UInt64) -> Bool {
        (try? reader(.keys).wrappedKey(id)) != nil
    }
}
