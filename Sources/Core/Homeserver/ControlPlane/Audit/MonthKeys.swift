import Keyspace
package import Primitives
package import Projections

/// The keys that seal what is personal in the lines of one month. A month of the record has 30 days, counted from 1970.
package struct MonthKeys: Row, Hashable {
    private static let day: UInt64 = 86_400_000
    private static let length = 30 * day
    /// Nothing that `details` seals gets older.
    package static let detailsDays: UInt64 = 90

    package var month: UInt64
    /// Seals who did a privileged act.
    package var names: UInt64
    /// Seals all else.
    package var details: UInt64

    package init(month: UInt64, names: UInt64, details: UInt64) {
        self.month = month
        self.names = names
        self.details = details
    }

    package static func month(at time: WallTime) -> UInt64 { time.milliseconds / length }

    /// Those that are to be gone: `details` when its first line is old enough, `names` when its last one is.
    package func expired(at now: WallTime, namesDays: UInt64) -> [UInt64] {
        let begin = month * Self.length
        return (now.milliseconds >= begin + Self.detailsDays * Self.day ? [details] : [])
            + (now.milliseconds >= begin + Self.length + namesDays * Self.day ? [names] : [])
    }

    /// Whether lines can be sealed with them, now or once they have come.
    package func areAlive(_ key: (UInt64) -> KeyLookup) -> Bool {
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
    /// In order. A month has several where some were lost, or destroyed by a clock that was ahead.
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

/// Gives a month its keys, unless it has some. For the audit partition.
package struct BeginMonth: CommandPayload {
    package var month: UInt64
    package init(_ month: UInt64) { self.month = month }

    package static var kind: UInt8 { 123 }
    package static var isRemembered: Bool { false }
    package var scopes: [ByteString] { ["months"] }

    package func encode(into writer: inout ByteWriter) { writer.varint(month) }
    package init(from reader: inout ByteReader) throws(DecodeError) { month = try reader.varint() }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if try decider.rows.monthKeys(month...month).last?.areAlive(decider.keys.key) == true {
            return .repeated(.done, after: .zero)
        }
        guard let names = try decider.takeKeyID(), let details = try decider.takeKeyID() else {
            return .parked
        }
        let keys = MonthKeys(month: month, names: names, details: details)
        return .append([.monthBegun(MonthBegun(keys))], .done)
    }
}

package struct MonthBegun: FactPayload {
    package static var kind: UInt8 { 122 }
    package static var retention: Retention { .kept }
    package var keys: MonthKeys
    package init(_ keys: MonthKeys) { self.keys = keys }

    package func encode(into writer: inout ByteWriter) { keys.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        keys = try MonthKeys(from: &reader)
    }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.put(rows.keys.monthKeys(keys.month, keys.names), keys)
        try rows.useKey(keys.details)
    }
}
