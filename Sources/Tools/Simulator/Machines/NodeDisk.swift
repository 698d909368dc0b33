import KeyValue
import Keyspace
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections

/// The disk of one node: two databases, the mark beside them, and what is known to be durable.
final class NodeDisk {
    let log = SimulatedStore(families: LogFamilies.all + [.default], isOfRows: false)
    let state = SimulatedStore(families: [.state], isOfRows: true)
    var mark: Mark?
    /// By place of the partition (`Places`).
    var durable: [DurableLog]
    let places: Places
    private let witness: RecordWitness
    /// Written and not synced: a power cut may leave any number of them, from the first on.
    private var unsynced: [WriteBatch] = []
    /// What somebody could go back to, oldest first.
    var copies: [Copy] = []
    /// Somebody went back, and no other node has said so yet.
    var isOfPast = false
    var isFull = false
    var damaged: [DamagedRow] = []
    /// Damage that waits until nothing is on its way to the disk.
    var flips: [UInt64] = []
    /// The node's clock floor as its last start found it.
    private(set) var foundFloor = HybridTimestamp.zero

    init(_ places: Places, _ witness: RecordWitness) {
        self.places = places
        self.witness = witness
        durable = Array(repeating: DurableLog(), count: places.count)
    }

    // MARK: The log

    func write(_ write: StorageWrite) throws {
        guard !write.rows.isEmpty else { return }
        // What the disk refuses may be there all the same.
        unsynced.append(write.rows)
        try log.write(write.rows, sync: false)
    }

    /// Whether it holds what was written, as far as anybody knows.
    var isSound: Bool { !isDamaged && !isOfPast && !isFull }

    var isDamaged: Bool { !damaged.isEmpty || !flips.isEmpty }

    func sync() throws {
        try log.write(WriteBatch(), sync: true)
        for rows in unsynced { try note(rows) }
        unsynced = []
        try flipLate()
    }

    private func note(_ rows: WriteBatch) throws {
        try rows.forEach { operation in
            noteMended(by: operation)
            switch operation {
            case .put(let key, let value, LogFamilies.records.id):
                guard let (place, index) = places.record(key) else { return }
                let record = try RecordRow(value)
                durable[place].put(record, at: LogIndex(index))
                try witness.read(
                    record.facts,
                    of: RecordWitness.Place(
                        partition: places.partitions[place],
                        index: LogIndex(index),
                        seal: record.seal
                    )
                )
            case .put(let key, let value, LogFamilies.meta.id):
                guard let place = places.hardState(key) else { return }
                durable[place].set(try HardStateFields(value))
            case .put(let key, let body, LogFamilies.passing.id):
                guard let (place, index) = places.record(key) else { return }
                try witness.read(
                    body,
                    of: RecordWitness.Place(
                        partition: places.partitions[place],
                        index: LogIndex(index)
                    )
                )
            case .deleteRange(let lower, let upper, LogFamilies.records.id):
                guard let (place, first) = places.record(lower),
                    let (_, end) = places.record(upper)
                else { return }
                durable[place].delete(first..<max(first, end))
            default: break
            }
        }
    }

    // MARK: The mark

    /// A start raises the incarnation before it writes anything else.
    func begin(_ found: [MarkEntry]) throws {
        foundFloor = try ClockFloor.stored(in: log)
        let incarnation = Mark.incarnation(after: mark)
        mark = mark ?? Mark(incarnation: 0)
        mark?.incarnation = incarnation
        keep(found)
    }

    func keep(_ entries: [MarkEntry]) {
        for entry in entries { mark?.set(entry) }
        mark?.sequence += 1
    }

    // MARK: Life

    /// The power fails. Of what was not synced, the first `kept` writes happen to be there.
    func crash(keeping kept: Int) throws {
        log.crash(.init(unsyncedKept: kept))
        state.crash()
        for rows in unsynced.prefix(kept) { try note(rows) }
        unsynced = []
        try flipLate()
    }

    var unsyncedCount: Int { unsynced.count }

    /// Makes this the disk of a founder of a cluster.
    func found(_ cluster: ClusterID, as replica: ReplicaID, of voters: [ReplicaID]) throws {
        let clock = HybridTimestamp(MachineClock.firstDate)
        var founding = Founding(cluster, clock: clock)
        for partition in places.partitions.sorted() {
            var log = try MessageLog.recover(partition, from: self.log, mark: nil).log
            try founding.begin(&log, as: replica, voters: voters)
        }
        try log.write(founding.rows, sync: true)
        try note(founding.rows)
        mark = Mark(incarnation: 0, entries: founding.marks)
    }
}

/// Partitions in the order that the simulation keeps what it knows of them in.
struct Places: Sendable {
    let map: PartitionMap
    let partitions: [PartitionID]

    init(dataPartitions: Int) {
        map = PartitionMap(count: dataPartitions)
        partitions = map.groups
    }

    var count: Int { partitions.count }

    subscript(_ partition: PartitionID) -> Int {
        partition == .keys ? 0 : partition == .audit ? count - 1 : Int(partition.raw) + 1
    }

    /// Whose hard state lies under a key of the meta family.
    fileprivate func hardState(_ key: ArraySlice<UInt8>) -> Int? {
        guard key.count == 3, key.last == 1 else { return nil }
        let place = self[PartitionID(key.prefix(2).reduce(0) { $0 << 8 | UInt16($1) })]
        return place < count ? place : nil
    }

    /// Where a key of the records family belongs, and the index in it.
    fileprivate func record(_ key: ArraySlice<UInt8>) -> (place: Int, index: UInt64)? {
        guard key.count == 10 else { return nil }
        let raw = key.prefix(2).reduce(0) { $0 << 8 | UInt16($1) }
        let place = self[PartitionID(raw)]
        guard place < count else { return nil }
        return (place, key.dropFirst(2).reduce(0) { $0 << 8 | UInt64($1) })
    }
}
