import KeyValue
import MessageLog

/// The log batch that checks whether an idle disk still responds.
extension LogBatch {
    /// A batch that forces a sync to check that the log's disk responds while nothing else is
    /// written. It deletes a row that never existed. It has no batch ID of its own, so no
    /// acknowledgement waits for it.
    package static var probe: LogBatch {
        var batch = LogBatch(id: 0, mustSync: true)
        ClockFloor.deleteNothing(in: &batch.rows)
        return batch
    }
}
