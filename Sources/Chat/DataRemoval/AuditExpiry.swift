import AuditLog
package import Commands
import Encryption
import Homeserver
package import MatrixModel
import Primitives
import Projections
import Queries

/// A service that expires audit entries and their personal data, except what legal holds cover.
package struct AuditExpiry: Sendable {
    private let commands: CommandClient
    private let isCancelled: @Sendable () -> Bool

    /// Creates the service. Its methods throw once `isCancelled` returns true, and can be repeated.
    package init(
        _ commands: CommandClient,
        isCancelled: @escaping @Sendable () -> Bool = { false }
    ) {
        self.commands = commands
        self.isCancelled = isCancelled
    }

    /// Destroys monthly keys, after preserving the held entries that need them. While a room is
    /// held, the keys remain for as long as expiry is paused.
    package func destroyMonthKeys(_ expired: [UInt64]) async throws {
        try await LegalHolds(commands).destroyKeys(expired) { holds in
            guard !holds.holds.isEmpty else { return true }
            guard try await isEnabled() else { return false }
            let month = try await commands.monthKeys()
            guard !expired.contains(month.details) else { return false }
            let rows = try await commands.reading.latestAuditLog()
            let all = try rows.expiredAuditCount()..<rows.auditTree().size
            try await submit(.preserve(under: month), for: all) { index in
                guard let entry = try rows.auditEntry(at: index) else { return false }
                let before = try entryKeys(of: entry, at: index, in: rows)
                let after = try entryKeys(of: entry, at: index, in: rows, without: expired)
                return try before != after && holds.covers(entry, entryKeys: before)
            }
            return true
        }
    }

    /// Deletes the preserved keys of the entries that no hold covers any more.
    ///
    /// - Parameter previous: The result of the last call, or nil if entries may have been preserved
    ///   since then. No entry is read if all of these rooms are still held.
    /// - Returns: The held rooms, or nil if expiry is paused.
    package func releaseEntries(heldBy previous: Set<RoomID>?) async throws -> Set<RoomID>? {
        guard try await isEnabled() else { return nil }
        var rooms: Set<RoomID> = []
        try await LegalHolds(commands).checkingHolds(toDeleteIn: .audit) { holds, checkedAt in
            rooms = Set(holds.holds.map(\.name))
            guard previous?.isSubset(of: rooms) != true else { return }
            let rows = try await commands.reading.latestAuditLog()
            try await submit(.release(checkedAt: checkedAt), for: rows.heldAuditIndexes()) {
                try !isHeld($0, in: rows, by: holds)
            }
        }
        return rooms
    }

    /// Expires the first `count` entries, but stops before the first bundle with a held entry.
    /// Returns false if no entry can expire.
    package func expireEntries(count: UInt64) async throws -> Bool {
        guard try await isEnabled() else { return false }
        var isSubmitted = false
        try await LegalHolds(commands).checkingHolds(toDeleteIn: .audit) { holds, checkedAt in
            let rows = try await commands.reading.latestAuditLog()
            let first = try min(rows.expiredAuditCount(), count)
            let held = try (first..<count).first { try isHeld($0, in: rows, by: holds) }
            let end = held.map { $0 - $0 % Tiles.width } ?? count
            guard end > first else { return }
            let command = ExpireAuditEntries(count: end, checkedAt: checkedAt)
            _ = try await commands.perform(.expireAuditEntries(command), in: .audit)
            isSubmitted = true
        }
        return isSubmitted
    }

    /// A restore pauses expiry.
    private func isEnabled() async throws -> Bool {
        try await !commands.reading.latestRetention().isPaused
    }

    /// Returns the keys of an entry that remain if the `expired` keys are destroyed.
    ///
    /// Throws if this node cannot read a key yet, for example during a re-wrap. The entry would
    /// otherwise seem to be erased, and no hold would cover it.
    private func entryKeys(
        of entry: AuditEntry,
        at index: UInt64,
        in rows: StateReader,
        without expired: [UInt64] = []
    ) throws -> [UInt8] {
        var isKeyAbsent = false
        let keys = try rows.entryKeys(of: entry, at: index) { id in
            let lookup = commands.node.key(id)
            if case .absent = lookup { isKeyAbsent = true }
            return if case .found(let key) = lookup, !expired.contains(id) { key } else { nil }
        }
        guard !isKeyAbsent else {
            throw MatrixError.unavailable("This node has not received a key of the audit log yet")
        }
        return keys
    }

    private func isHeld(
        _ index: UInt64,
        in rows: StateReader,
        by holds: LegalHoldView
    ) throws -> Bool {
        guard !holds.holds.isEmpty, let entry = try rows.auditEntry(at: index) else { return false }
        return try holds.covers(entry, entryKeys: entryKeys(of: entry, at: index, in: rows))
    }

    private func submit(
        _ change: HoldAuditEntries.Change,
        for indexes: some RandomAccessCollection<UInt64>,
        where isIncluded: (UInt64) throws -> Bool
    ) async throws {
        for start in stride(from: 0, to: indexes.count, by: HoldAuditEntries.countMax) {
            guard !isCancelled() else { throw CancellationError() }
            await Task.yield()
            let batch = try indexes.dropFirst(start).prefix(HoldAuditEntries.countMax)
                .filter(isIncluded)
            guard !batch.isEmpty else { continue }
            let command = HoldAuditEntries(batch, change)
            _ = try await commands.perform(.holdAuditEntries(command), in: .audit)
        }
    }
}
