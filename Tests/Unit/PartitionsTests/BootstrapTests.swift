import Homeserver
import KeyValue
import MessageLog
import Partitions
import Primitives
import Projections
import Raft
import Testing

/// Tests of the entry that begins a timeline, and of its effect on the state store.
@Suite("Bootstrapping a log")
struct BootstrapTests {
    private let group = ReplicaGroup(
        Timeline(cluster: ClusterID(high: 0x0102, low: 0x0304), number: 2),
        members: VoterConfiguration(
            voters: [ReplicaID(1), ReplicaID(300)],
            learners: [ReplicaID(5)]
        )
    )

    @Test("The entry that begins a timeline matches the golden bytes of version 1")
    func golden() throws {
        let begun = TimelineBegun(group, outboxAbove: 300, keysAbove: 7)
        #expect(
            hexadecimal(begun.encoded)
                == "011b" + "01" + "0000000000000102" + "0000000000000304" + "02"
                + "0201ac02" + "00" + "0105" + "00" + "00" + "ac02" + "07"
        )
        #expect(try TimelineBegun(decoding: begun.encoded) == begun)
        #expect(throws: DecodeError.self) {
            try TimelineBegun(decoding: [2] + begun.encoded.dropFirst())
        }
        #expect(throws: DecodeError.self) { try TimelineBegun(decoding: begun.encoded + [0]) }
    }

    @Test("Applying a log tracks the membership at each entry and stores it for later starts")
    func members() throws {
        let store = MemoryKeyValueStore(families: [.state])
        var projector = Projector(space: .first(of: PartitionID(1)), store: store)
        func apply(_ kind: RecordKind, _ body: [UInt8], at index: UInt64) throws -> ReplicaGroup? {
            let record = LogEntry(
                term: Term(1),
                index: LogIndex(index),
                kind: kind,
                clock: .zero,
                body: body
            )
            return try projector.apply(ApplyInput(record))
        }
        #expect(try apply(.timelineStarted, TimelineBegun(group).encoded, at: 1) == group)
        let add = ConfigurationChange([.init(.addVoter, ReplicaID(5))], isSingleStep: true)
        let changed = try apply(.change, add.encoded(), at: 2)
        #expect(changed?.members.voters == [1, 5, 300].map { ReplicaID($0) })
        #expect(changed?.timeline == group.timeline)
        // The configuration is not joint, so leaving joint consensus has no effect.
        #expect(try apply(.changes, ConfigurationChange.leaveJoint.encoded(), at: 3) == nil)
        try store.write(projector.takeBatch().0, sync: true)
        let row = try #require(try StateReader(.first(of: PartitionID(1)), store).group)
        #expect(row.since == LogIndex(2))
        #expect(try ReplicaGroup(decoding: row.group) == changed)
    }

    @Test(
        "Outbox sequence numbers and key IDs continue above those that other timelines may have used"
    )
    func numbers() throws {
        let store = MemoryKeyValueStore(families: [.state])
        var projector = Projector(space: .first(of: .keys), store: store)
        let begun = TimelineBegun(group, outboxAbove: 300, keysAbove: 7)
        try projector.apply(
            ApplyInput(
                LogEntry(
                    term: Term(1),
                    index: LogIndex(9),
                    kind: .timelineStarted,
                    clock: .zero,
                    body: begun.encoded
                )
            )
        )
        try store.write(projector.takeBatch().0, sync: true)
        let reader = StateReader(.first(of: .keys), store)
        #expect(try reader.counter(reader.keys.outboxFloor) == 300)
        #expect(try reader.counter(reader.keys.keyAllocation) == 8)
    }
}
