import MatrixModel
package import Primitives
package import Projections

/// The stored value of an organisation policy. The `Configuration` module interprets the text.
package struct PolicyRow: Row {
    fileprivate static let valuesMax = 1_024

    /// The name of the setting.
    package var name: ByteString
    /// Whether a restore must not weaken the policy.
    package var isSecurity: Bool
    /// The values that apply together, newest first. Only a restore stores more than one. An empty
    /// text stands for the default; the row is never deleted, so that Raft snapshots show a reset.
    package var values: [String]

    package init(_ name: ByteString, isSecurity: Bool, values: [String]) {
        self.name = name
        self.isSecurity = isSecurity
        self.values = values
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.bool(isSecurity)
        writer.varint(values.count)
        for value in values { writer.string(value) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        isSecurity = try reader.bool()
        values = []
        for _ in 0..<(try reader.count(limit: Self.valuesMax)) {
            values.append(try reader.string())
        }
    }
}

/// A fact that replaces the row of one policy.
package struct PolicySet: FactPayload {
    package static var kind: UInt8 { 142 }
    package var restoreRule: RestoreRule { row.isSecurity ? .narrowPolicy(row) : .undo }
    package var row: PolicyRow

    package init(_ row: PolicyRow) { self.row = row }
    package func encode(into writer: inout ByteWriter) { row.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        row = try PolicyRow(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.policy(row.name), row)
        rows.notify(.policy(row))
    }
}

/// A command that changes one policy.
package struct SetPolicy: CommandPayload {
    package var row: PolicyRow
    /// The row against which the change was authorized, or nil if the caller may set any value.
    package var expected: PolicyRow?

    package init(_ row: PolicyRow, replacing expected: PolicyRow?) {
        self.row = row
        self.expected = expected
    }

    package static var kind: UInt8 { 142 }

    package func encode(into writer: inout ByteWriter) {
        row.encode(into: &writer)
        writer.bool(expected != nil)
        expected?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        row = try PolicyRow(from: &reader)
        expected = try reader.bool() ? try PolicyRow(from: &reader) : nil
    }

    package var scopes: [ByteString] { ["policies"] }
    package var isAllowedOnLowDisk: Bool { row.isSecurity }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let expected, try decider.rows.values(ofPolicy: row.name) != expected.values {
            return .rejected(.changedMeanwhile)
        }
        return .append([.policySet(PolicySet(row))], .done)
    }
}

/// The calculation of the security policies after a point-in-time restore. The value at the restore
/// point and the latest value both apply.
struct RestoredPolicies: Sendable {
    var atRestorePoint: [ByteString: PolicyRow] = [:]
    var latest: [ByteString: PolicyRow] = [:]

    var facts: [Fact] {
        latest.sorted { $0.key < $1.key }.map { name, row -> Fact in
            let restored = atRestorePoint[name]?.values ?? [""]
            let values = row.values.filter { !restored.contains($0) } + restored
            let kept = Array(values.suffix(PolicyRow.valuesMax))
            return .policySet(PolicySet(PolicyRow(name, isSecurity: true, values: kept)))
        }
    }
}

extension StateKeys {
    func policy(_ name: ByteString) -> RowKey<PolicyRow> { RowKey(key(.policy).last(name)) }
    var policies: RowPrefix<PolicyRow> { RowPrefix(key(.policy)) }
}

/// The queries for policies. The reader must belong to the control partition.
extension StateReader {
    /// Returns all stored policies.
    package func policies() throws -> [PolicyRow] {
        try named(keys.policies, as: ByteString.self).map(\.row)
    }

    /// Returns `PolicyRow.values`, even if the policy has never been set.
    package func values(ofPolicy name: ByteString) throws -> [String] {
        try self[keys.policy(name)]?.values ?? [""]
    }
}
