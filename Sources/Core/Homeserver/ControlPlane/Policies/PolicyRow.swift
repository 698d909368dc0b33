package import Primitives
package import Projections

extension PolicyRow {
    static let valuesMax = 1_024
}

extension PolicySet {
    package var restoreRule: RestoreRule { row.isSecurity ? .narrowPolicy(row) : .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.policy(row.name), row)
        rows.notify(.policy(row))
    }
}

extension SetPolicy {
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
