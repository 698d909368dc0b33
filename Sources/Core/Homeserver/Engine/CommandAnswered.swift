import KeyValue
import Keyspace
package import Primitives
package import Projections

/// What the command that made this entry was answered.
package struct CommandAnswered: FactPayload {
    package static var kind: UInt8 { 80 }
    package static var retention: Retention { .passing }
    package var command: CommandID
    package var expiresAt: WallTime
    package var answer: [UInt8]

    package init(command: CommandID, expiresAt: WallTime, answer: [UInt8]) {
        self.command = command
        self.expiresAt = expiresAt
        self.answer = answer
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u64(command.high)
        writer.u64(command.low)
        writer.varint(expiresAt)
        writer.blob(answer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        command = CommandID(high: try reader.u64(), low: try reader.u64())
        expiresAt = try reader.wallTime()
        answer = Array(try reader.blob())
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        rows.put(
            rows.keys.commandResult(command),
            CommandResultRow(expiresAt: expiresAt, answer: answer)
        )
        rows.answered.append(command)
    }
}

/// What an earlier command was answered; a retry gets the same until it expires.
package struct CommandResultRow: Row {
    package var expiresAt: WallTime
    package var answer: [UInt8]
    package init(expiresAt: WallTime, answer: [UInt8]) {
        self.expiresAt = expiresAt
        self.answer = answer
    }
    package func encode(into writer: inout ByteWriter) {
        writer.varint(expiresAt)
        writer.blob(answer)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        expiresAt = try reader.wallTime()
        answer = Array(try reader.blob())
    }
}

extension StateKeys {
    package func commandResult(_ id: CommandID) -> RowKey<CommandResultRow> {
        RowKey(key(.commandResult).u64(id.high).u64(id.low))
    }
    package var commandResults: RowPrefix<CommandResultRow> { RowPrefix(key(.commandResult)) }
}

extension RowFolder {
    /// Forgets expired command results of one bucket in 4,096, by the first 12 bits of the command
    /// ID: a function of the log alone, so every replica sweeps alike.
    mutating func sweepCommandResults(at index: LogIndex, clock: HybridTimestamp) throws {
        let bucket = UInt64(index.raw / 32 % 4_096)
        let lower = keys.commandResult(CommandID(high: bucket << 52, low: 0)).bytes
        let upper =
            bucket == 4_095
            ? keys.commandResults.end
            : keys.commandResult(CommandID(high: (bucket + 1) << 52, low: 0)).bytes
        var expired: [[UInt8]] = []
        func look(_ key: [UInt8], _ value: [UInt8]) {
            if let row = try? CommandResultRow(value), row.expiresAt < clock.wallTime {
                expired.append(key)
            }
        }
        try store.scan(from: lower, to: upper, in: .state, reverse: false) { key, value in
            let key = Array(key)
            if batch.find(key) == nil { look(key, Array(value)) }
            return true
        }
        for command in answered where command.high >> 52 == bucket {
            let key = keys.commandResult(command).bytes
            if let value = batch.find(key) ?? nil { look(key, value) }
        }
        for key in expired.sorted(by: { $0.lexicographicallyPrecedes($1) }) { batch.delete(key) }
    }
}
