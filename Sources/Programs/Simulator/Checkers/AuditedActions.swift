import AuditLog
import Homeserver
import MatrixModel
import Partitions
import Primitives

/// A workload that reserves some room aliases as privileged actions, each with an audit entry that
/// names the alias.
enum AuditedActions {
    static let prefix = "#a"

    static func action(_ alias: ReserveAlias) -> Command.Action {
        guard alias.alias.raw.hasPrefix(prefix) else { return .reserveAlias(alias) }
        // The audit entry has no encrypted fields, so it needs no real keys.
        let month = MonthKeys(month: 0, names: 0, details: 0)
        return .audited(
            Audited(
                .reserveAlias(alias),
                AuditEntryDraft(AuditEvent(alias.alias.raw), month: month)
            )
        )
    }
}

extension Simulation {
    /// Checks that every privileged action and its audit entry share one log entry, so that
    /// truncation cannot separate them. The audit log must contain exactly one entry for each
    /// action.
    func checkAuditEntries() throws {
        var balance: [ByteString: Int] = [:]
        for partition in slots.partitions {
            for record in references[slots[partition]].entries {
                let facts = record.facts
                for case .auditEntryAdded(let line) in facts {
                    let action = AuditEntry(line.leaf)?.action ?? ""
                    if !action.hasPrefix(Self.loginPrefix) {
                        balance[ByteString(action), default: 0] -= 1
                    }
                }
                for case .aliasConfirmed(let fact) in facts
                where fact.alias.raw.hasPrefix(AuditedActions.prefix) {
                    balance[ByteString(fact.alias), default: 0] += 1
                    let hasAuditEntry = facts.contains {
                        guard case .outboxQueued(let one) = $0 else { return false }
                        return one.target == PartitionID.audit.raw
                    }
                    guard hasAuditEntry else {
                        throw Violation(
                            "an action and its audit entry are atomic",
                            "entry \(record.index) of \(partition) has no audit entry for "
                                + "\(fact.alias)"
                        )
                    }
                }
            }
        }
        if let (action, count) = balance.filter({ $0.value != 0 }).min(by: { $0.key < $1.key }) {
            throw Violation(
                "an action and its audit entry are atomic",
                "the audit log has \(count > 0 ? "a missing" : "an extra") entry for \(action)"
            )
        }
    }
}
