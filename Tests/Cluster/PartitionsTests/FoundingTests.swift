import Homeserver
import KeyValue
import Keyspace
import MessageLog
import Partitions
import Primitives
import Projections
import Raft
import Testing

@Suite("How a log begins")
struct FoundingTests {
    private let group = ReplicaGroup(
        Incarnation(cluster: ClusterID(high: 0x0102, low: 0x0304), number: 2),
        members: VoterConfiguration(
            voters: [ReplicaID(1), ReplicaID(300)],
            learners: [ReplicaID(5)]
        )
    )

    @Test("The bytes of a record that begins an incarnation, version 1")
    func golden() throws {
        let begun = IncarnationBegun(group, outboxAbove: 300, keysAbove: 7)
        #expect(
            hexadecimal(begun.encoded)
                == "011b" + "01" + "0000000000000102" + "0000000000000304" + "02"
                + "0201ac02" + "00" + "0105" + "00" + "00" + "ac02" + "07"
        )
        #expect(try IncarnationBegun(decoding: begun.encoded) == begun)
        #expect(throws: DecodeError.self) {
            try IncarnationBegun(decoding: [2] + begun.encoded.dropFirst())
        }
        #expect(throws: DecodeError.self) { try IncarnationBegun(decoding: begun.encoded + [0]) }
    }

    @Test("Whoever folds a log knows its members as of each record, and so does a later start")
    func members() throws {
        let store = MemoryKeyValueStore(families: [.state])
        var folder = RowFolder(space: .first(of: PartitionID(1)), store: store)
        func fold(_ kind: RecordKind, _ body: [UInt8], at index: UInt64) throws -> ReplicaGroup? {
            let record = LogEntry(
                term: Term(1),
                index: LogIndex(index),
                kind: kind,
                clock: .zero,
                body: body
            )
            return try folder.fold(FoldInput(record))
        }
        #expect(try fold(.incarnationBegun, IncarnationBegun(group).encoded, at: 1) == group)
        let add = ConfigurationChange([.init(.addVoter, ReplicaID(5))], isSingleStep: true)
        let changed = try fold(.change, add.encoded(), at: 2)
        #expect(changed?.members.voters == [1, 5, 300].map { ReplicaID($0) })
        #expect(changed?.incarnation == group.incarnation)
        // Nothing to leave: without effect.
        #expect(try fold(.changes, ConfigurationChange.leaveJoint.encoded(), at: 3) == nil)
        try store.write(folder.takeBatch().0, sync: true)
        let row = try #require(try StateReader(.first(of: PartitionID(1)), store).group)
        #expect(row.since == LogIndex(2))
        #expect(try ReplicaGroup(decoding: row.group) == changed)
    }

    @Test("Numbers go on above those that other histories can have given out")
    func numbers() throws {
        let store = MemoryKeyValueStore(families: [.state])
        var folder = RowFolder(space: .first(of: .keys), store: store)
        let begun = IncarnationBegun(group, outboxAbove: 300, keysAbove: 7)
        try folder.fold(
            FoldInput(
                LogEntry(
                    term: Term(1),
                    index: LogIndex(9),
                    kind: .incarnationBegun,
                    clock: .zero,
                    body: begun.encoded
                )
            )
        )
        try store.write(folder.takeBatch().0, sync: true)
        let reader = StateReader(.first(of: .keys), store)
        #expect(try reader.counter(reader.keys.outboxFloor) == 300)
        #expect(try reader.counter(reader.keys.keyAllocation) == 8)
    }
}
