package import Primitives
package import Projections

extension MonthKeys {
    private static let length = 30 * millisecondsPerDay
    /// The number of days for which the `details` key is kept after the end of its month.
    private static let detailsDays: UInt64 = 60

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

extension BeginAuditMonth {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["months"] }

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

extension AuditMonthBegun {
    package var restoreRule: RestoreRule { .keepAuditLog }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.monthKeys(keys.month, keys.names), keys)
        try rows.useKey(keys.details)
    }
}
