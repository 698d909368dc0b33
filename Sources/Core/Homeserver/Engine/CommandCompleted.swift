import KeyValue
package import Primitives
package import Projections

extension CommandCompleted {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.put(
            rows.keys.commandResult(command),
            CommandResultRow(expiresAt: expiresAt, result: result)
        )
        rows.completedCommands.append(command)
    }
}

extension StateKeys {
    package func commandResult(_ id: CommandID) -> RowKey<CommandResultRow> {
        RowKey(key(.commandResult).u64(id.high).u64(id.low))
    }
    package var commandResults: RowPrefix<CommandResultRow> { RowPrefix(key(.commandResult)) }
}

extension Projector {
    /// Deletes the expired command results in one of 4,096 buckets. The first 12 bits of a command
    /// ID determine its bucket.
    ///
    /// The sweep depends only on the log, so every replica deletes the same rows.
    mutating func sweepCommandResults(at index: LogIndex, clock: HybridTimestamp) throws {
        let bucket = UInt64(index.raw / 32 % 4_096)
        let lower = keys.commandResult(CommandID(high: bucket << 52, low: 0)).bytes
        let upper =
            bucket == 4_095
            ? keys.commandResults.end
            : keys.commandResult(CommandID(high: (bucket + 1) << 52, low: 0)).bytes
        var expired: [[UInt8]] = []
        func collectIfExpired(_ key: [UInt8], _ value: [UInt8]) {
            if let row = try? CommandResultRow(value), row.expiresAt < clock.wallTime {
                expired.append(key)
            }
        }
        try store.scan(from: lower, to: upper, in: .state, reverse: false) { key, value in
            let key = Array(key)
            if batch.find(key) == nil { collectIfExpired(key, Array(value)) }
            return true
        }
        for command in completedCommands where command.high >> 52 == bucket {
            let key = keys.commandResult(command).bytes
            if let value = batch.find(key) ?? nil { collectIfExpired(key, value) }
        }
        for key in expired.sorted(by: { $0.lexicographicallyPrecedes($1) }) { batch.delete(key) }
    }
}
