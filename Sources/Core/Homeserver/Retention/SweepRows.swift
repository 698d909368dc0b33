package import Primitives
package import Projections

extension SweepRows {
    /// The maximum number of rows of each kind in one command.
    static let rowsMax = 1_000

    package static var storesResult: Bool { false }
    /// No scope is needed, because the fact checks each row's expiry time.
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        .append([.rowsSwept(RowsSwept(self, before: context.logTime))], .done)
    }
}

extension RowsSwept {
    package var restoreRule: RestoreRule { .undo }
    /// The approximate size of a command result or a login token with its key.
    private static let rowBytes = 80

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
