package import Primitives
package import Projections

/// The IDs of the keys that encrypt personal data in one month of audit entries.
///
/// An audit month has 30 days, counted from the Unix epoch.
package struct MonthKeys: Row, Hashable {
    private static let length = 30 * millisecondsPerDay
    /// The number of days for which the `details` key is kept after the end of its month.
    private static let detailsDays: UInt64 = 60

    package var month: UInt64
    /// The ID of the key that encrypts the identities of those who performed privileged actions.
    package var names: UInt64
    /// The ID of the key that encrypts all other personal data.
    package var details: UInt64

    package init(month: UInt64, names: UInt64, details: UInt64) {
        self.month = month
        self.names = names
        self.details = details
    }

    package static func month(at time: WallTime) -> UInt64 { time.milliseconds / length }

    /// Returns the IDs of the keys that must be destroyed.
    ///
    /// - Parameter cutoff: Returns the time before which data is older than a number of days.
    package func expired(
        namesDays: UInt64,
        cutoff: (_ days: UInt64) throws -> WallTime
    ) rethrows -> [UInt64] {
        let end = WallTime(milliseconds: (month + 1) * Self.length)
        let haveDetailsExpired = try cutoff(Self.detailsDays) >= end
        let haveNamesExpired = try cutoff(namesDays) >= end
        return (haveDetailsExpired ? [details] : []) + (haveNamesExpired ? [names] : [])
    }

    /// Returns whether both keys can encrypt entries, either now or once they reach this node.
    package func areUsable(_ key: (UInt64) -> KeyLookup) -> Bool {
        [names, details].allSatisfy {
            switch key($0) {
            case .found, .absent: true
            case .destroyed, .lost: false
            }
        }
    }

    package func encode(into writer: inout ByteWriter) {
        for number in [month, names, details] { writer.varint(number) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        month = try reader.varint()
        names = try reader.varint()
        details = try reader.varint()
    }
}

extension StateKeys {
    fileprivate func monthKeys(_ month: UInt64, _ names: UInt64) -> RowKey<MonthKeys> {
        RowKey(key(.auditMonth).u64(month).u64(names))
    }
    fileprivate var months: RowPrefix<MonthKeys> { RowPrefix(key(.auditMonth)) }
}

extension StateReader {
    /// Returns the keys of the given months in order. A month has several rows if its keys were
    /// lost, or were destroyed early because a clock was ahead.
    package func monthKeys(_ months: ClosedRange<UInt64> = 0...UInt64.max) throws -> [MonthKeys] {
        var found: [MonthKeys] = []
        let lower = keys.monthKeys(months.lowerBound, 0)
        try rows(keys.months, from: lower, to: keys.monthKeys(months.upperBound, .max)) { _, row in
            found.append(row)
            return true
        }
        return found
    }
}

/// A command that allocates the keys for an audit month, unless it has usable keys. It must be sent
/// to the audit partition.
package struct BeginAuditMonth: CommandPayload {
    package var month: UInt64
    package init(_ month: UInt64) { self.month = month }

    package static var kind: UInt8 { 123 }
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["months"] }

    package func encode(into writer: inout ByteWriter) { writer.varint(month) }
    package init(from reader: inout ByteReader) throws(DecodeError) { month = try reader.varint() }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if try decider.rows.monthKeys(month...month).last?.areUsable(decider.keys.key) == true {
            return .repeated(.done, after: .zero)
        }
        guard let names = try decider.takeKeyID(), let details = try decider.takeKeyID() else {
            return .parked
        }
        let keys = MonthKeys(month: month, names: names, details: details)
        return .append([.auditMonthBegun(AuditMonthBegun(keys))], .done)
    }
}

/// A fact that records the keys of an audit month.
package struct AuditMonthBegun: FactPayload {
    package static var kind: UInt8 { 122 }
    package var restoreRule: RestoreRule { .keepAuditLog }
    package var keys: MonthKeys
    package init(_ keys: MonthKeys) { self.keys = keys }

    package func encode(into writer: inout ByteWriter) { keys.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        keys = try MonthKeys(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.monthKeys(keys.month, keys.names), keys)
        try rows.useKey(keys.details)
    }
}
