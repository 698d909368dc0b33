package import Primitives
package import Projections

/// A command that deletes command results and unused login tokens whose lifetime has ended.
package struct SweepRows: CommandPayload {
    /// The maximum number of rows of each kind in one command.
    static let rowsMax = 1_000

    package var commands: [CommandID]
    package var loginTokenMACs: [[UInt8]]

    package init(commands: [CommandID] = [], loginTokenMACs: [[UInt8]] = []) {
        self.commands = commands
        self.loginTokenMACs = loginTokenMACs
    }

    package static var kind: UInt8 { 233 }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(commands.count)
        for command in commands {
            writer.u64(command.high)
            writer.u64(command.low)
        }
        writer.varint(loginTokenMACs.count)
        for mac in loginTokenMACs { writer.blob(mac) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        commands = try reader.list(limit: Self.rowsMax) { reader throws(DecodeError) in
            CommandID(high: try reader.u64(), low: try reader.u64())
        }
        loginTokenMACs = try reader.list(limit: Self.rowsMax) { reader throws(DecodeError) in
            Array(try reader.blob())
        }
    }

    package static var storesResult: Bool { false }
    /// No scope is needed, because the fact checks each row's expiry time.
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        .append([.rowsSwept(RowsSwept(self, before: context.logTime))], .done)
    }
}

/// A fact that deletes the listed command results and login tokens if they have expired.
package struct RowsSwept: FactPayload {
    package static var kind: UInt8 { 233 }
    package var restoreRule: RestoreRule { .undo }
    /// The approximate size of a command result or a login token with its key.
    private static let rowBytes = 80

    package var candidates: SweepRows
    package var time: WallTime

    package init(_ candidates: SweepRows, before time: WallTime) {
        self.candidates = candidates
        self.time = time
    }

    package func encode(into writer: inout ByteWriter) {
        candidates.encode(into: &writer)
        writer.varint(time)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        candidates = try SweepRows(from: &reader)
        time = try reader.wallTime()
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        var count = 0
        for command in candidates.commands {
            let key = rows.keys.commandResult(command)
            guard let row = try rows[key], row.expiresAt < time else { continue }
            rows.delete(key)
            count += 1
        }
        for mac in candidates.loginTokenMACs {
            let key = rows.keys.loginToken(mac)
            guard let row = try rows[key], row.expiresAt < time else { continue }
            rows.delete(key)
            count += 1
        }
        if count > 0 { try rows.noteExpired(bytes: count * Self.rowBytes) }
    }
}

extension StateReader {
    /// Returns the commands that delete this partition's expired login tokens.
    ///
    /// - Parameter includingResults: Whether to search the large table of command results too.
    package func sweepCommands(at now: WallTime, includingResults: Bool) throws -> [SweepRows] {
        var found = [SweepRows()]
        func add(_ change: (inout SweepRows) -> Void) {
            let last = found.count - 1
            change(&found[last])
            if found[last].commands.count + found[last].loginTokenMACs.count == SweepRows.rowsMax {
                found.append(SweepRows())
            }
        }
        try rows(RowPrefix<LoginTokenRow>(keys.key(.loginToken))) { key, row in
            let mac = key.rest()
            if row.expiresAt < now { add { $0.loginTokenMACs.append(mac) } }
            return true
        }
        if includingResults {
            try rows(keys.commandResults) { key, row in
                if row.expiresAt < now, let high = key.u64(), let low = key.u64() {
                    add { $0.commands.append(CommandID(high: high, low: low)) }
                }
                return true
            }
        }
        return found.filter { $0 != SweepRows() }
    }
}
