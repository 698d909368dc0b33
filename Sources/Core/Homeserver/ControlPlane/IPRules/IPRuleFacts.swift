package import Primitives

/// A fact that replaces one IP rule set and cancels any change that is pending confirmation.
package struct IPRulesChanged: FactPayload {
    package static var kind: UInt8 { 150 }
    package var restoreRule: RestoreRule { .narrowIPRules(self) }
    package var list: IPRuleSet

    package init(_ list: IPRuleSet) { self.list = list }
    package func encode(into writer: inout ByteWriter) { list.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        list = try IPRuleSet(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if list.isUnrestricted {
            rows.delete(rows.keys.ipRuleSet(list.scope))
        } else {
            rows.put(rows.keys.ipRuleSet(list.scope), list)
        }
        rows.delete(rows.keys.pendingRuleChange)
        rows.notify(.ipRules(list))
    }
}

/// A fact that stores an IP rule change that is pending confirmation, replacing any earlier one.
package struct PendingRuleChangeSet: FactPayload {
    package static var kind: UInt8 { 151 }
    package var restoreRule: RestoreRule { .undo }
    package var change: PendingRuleChange

    package init(_ change: PendingRuleChange) { self.change = change }
    package func encode(into writer: inout ByteWriter) { change.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        change = try PendingRuleChange(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.pendingRuleChange, change)
        rows.notify(.pendingIPRuleChange(change))
    }
}

/// The calculation of IP rules after a point-in-time restore. An address is allowed only if both
/// the rules at the restore point and the latest rules allow it.
struct RestoredIPRules: Sendable {
    private var atRestorePoint: [IPRuleScope: IPRuleSet] = [:]
    private var latest: [IPRuleScope: IPRuleSet] = [:]

    mutating func recordRestored(_ change: IPRulesChanged) {
        atRestorePoint[change.list.scope] = change.list
    }

    mutating func recordLater(_ change: IPRulesChanged) { latest[change.list.scope] = change.list }

    /// Adds all addresses to the denylist of the scope that applies to every request.
    mutating func denyAll() {
        let scope = IPRuleScope()
        latest[scope] = (latest[scope] ?? IPRuleSet(scope)).narrowed(
            by: IPRuleSet(scope, denied: .everything)
        )
    }

    var facts: [Fact] {
        latest.values.sorted { $0.scope.name < $1.scope.name }.map {
            .ipRulesChanged(IPRulesChanged(atRestorePoint[$0.scope]?.narrowed(by: $0) ?? $0))
        }
    }
}
