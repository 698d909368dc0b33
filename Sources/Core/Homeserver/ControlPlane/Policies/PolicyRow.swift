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
package struct RestoredPolicies: Sendable {
    var atRestorePoint: [ByteString: PolicyRow] = [:]
    var latest: [ByteString: PolicyRow] = [:]
    var settings: (atRestorePoint: RecordedSettingsRow?, latest: RecordedSettingsRow?)
    /// The values that replace those in `values`, because the recorded settings are stricter.
    package var replacements: [ByteString: [String]] = [:]

    /// The recorded settings that apply together, oldest first.
    package var recordedSettings: [[ByteString: String]] {
        [settings.atRestorePoint, settings.latest].compactMap { $0?.values }
    }

    /// The values of each stored security policy after the restore.
    package var values: [ByteString: [String]] {
        atRestorePoint.mapValues(\.values).merging(narrowed) { $1 }
    }

    private var narrowed: [ByteString: [String]] {
        latest.mapValues { row in
            let restored = atRestorePoint[row.name]?.values ?? [""]
            return row.values.filter { !restored.contains($0) } + restored
        }
    }

    var facts: [Fact] {
        narrowed.merging(replacements) { $1 }.sorted { $0.key < $1.key }.map {
            name,
            values -> Fact in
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
