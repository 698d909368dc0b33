package import KeyValue
package import Primitives

/// Creates the log of a new replica.
extension MessageLog {
    /// Creates the empty log of a new replica and deletes whatever is stored for the partition. The
    /// new replica has acknowledged nothing, so the old data is irrelevant to it.
    package static func begin(
        _ partition: PartitionID,
        as replica: ReplicaID,
        in store: any KeyValueReader,
        settings: MessageLogSettings = MessageLogSettings(),
        into batch: inout WriteBatch
    ) -> MessageLog {
        precondition(replica != .none, "the replica has no ID")
        var log = MessageLog(
            partition: partition,
            store: store,
            settings: settings,
            base: .zero,
            tail: .zero,
            hardState: HardStateRow(LogHardState(replica: replica), committed: .zero),
            losses: []
        )
        log.removeRows(from: .zero, into: &batch)
        batch.delete(LogKeys.meta(partition, .base), in: LogFamilies.meta)
        batch.deleteRange(
            from: LogKeys.meta(partition, .loss),
            to: KeyOrder.end(ofPrefix: LogKeys.meta(partition, .loss)),
            in: LogFamilies.meta
        )
        log.putHardState(into: &batch)
        return log
    }
}
