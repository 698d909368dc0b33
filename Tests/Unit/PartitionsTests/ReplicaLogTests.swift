import KeyValue
import MessageLog
import Partitions
import Primitives
import Raft
import Testing

/// Tests of how Raft behaves on a `ReplicaLog` that contains a corrupt entry.
@Suite("A partition's log as Raft storage")
struct ReplicaLogTests {
    private static let partition = PartitionID(3)

    /// Returns a log of ten entries, the fifth of which is corrupt.
    private func corruptLog() throws -> MessageLog {
        let store = MemoryKeyValueStore(families: LogFamilies.all)
        var log = try MessageLog.recover(Self.partition, from: store, watermark: nil).log
        var batch = WriteBatch()
        log.setHardState(term: Term(1), vote: .none, replica: ReplicaID(1), into: &batch)
        try log.append(
            (1...10).map {
                LogEntry(term: Term(1), index: LogIndex($0), clock: .zero, body: [UInt8($0)])
            },
            into: &batch
        )
        try store.write(batch, sync: true)
        var key = ByteWriter()
        key.u16(Self.partition.raw)
        key.u64(5)
        var corruption = WriteBatch()
        corruption.put(key.bytes, [0xFF], in: LogFamilies.records)
        try store.write(corruption, sync: true)
        let found = try MessageLog.recover(
            Self.partition,
            from: store,
            watermark: log.watermarkEntry
        )
        #expect(found.checkResult == .corruptEntries([LogIndex(5)]))
        return found.log
    }

    private func replica(voters: [UInt64]) throws -> RaftNode<ReplicaLog> {
        let configuration = VoterConfiguration(voters: voters.map { ReplicaID($0) })
        return try RaftNode(
            settings: RaftSettings(id: ReplicaID(1), seed: 1),
            hardState: HardState(term: Term(1)),
            configuration: configuration,
            applied: LogIndex(10),
            log: ReplicaLog(try corruptLog(), configuration: configuration)
        )
    }

    @Test("A replica with a corrupt entry does not campaign unless it is the only voter")
    func corruptEntry() throws {
        var one = try replica(voters: [1, 2, 3])
        for _ in 0..<100 { one.tick() }
        one.campaign()
        #expect(one.role == .follower)
        var alone = try replica(voters: [1])
        alone.campaign()
        #expect(alone.role != .follower)
    }
}
