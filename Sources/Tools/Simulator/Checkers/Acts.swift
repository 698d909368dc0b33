import AuditLog
import Homeserver
import MatrixModel
import MessageLog
import Partitions
import Primitives

/// Some aliases are reserved as privileged acts are done: with a line for the record, which names the alias.
enum Acts {
    static let prefix = "#a"

    static func action(_ alias: ReserveAlias) -> Command.Action {
        guard alias.alias.raw.hasPrefix(prefix) else { return .reserveAlias(alias) }
        // Nothing in it is sealed.
        let month = MonthKeys(month: 0, names: 0, details: 0)
        return .audited(
            Audited(.reserveAlias(alias), LineDraft(AuditAct(alias.alias.raw), month: month))
        )
    }
}

extension Simulation {
    /// Every act has its line in the same entry, wherever a log may end; and the record has each of these once, and no
    /// other.
    func checkActs() throws {
        let node = nodes[present[0]]
        var owed: [ByteString: Int] = [:]
        for partition in places.partitions {
            let log = try MessageLog.recover(partition, from: node.disk.log, mark: nil).log
            for record in try log.entries(log.firstIndex..<log.lastIndex.next, maxBytes: .max) {
                let facts = try FoldInput(record).facts
                for case .auditLineAdded(let line) in facts {
                    owed[ByteString(AuditLine(line.leaf)?.action ?? ""), default: 0] -= 1
                }
                for case .aliasConfirmed(let act) in facts
                where act.alias.raw.hasPrefix(Acts.prefix) {
                    owed[ByteString(act.alias), default: 0] += 1
                    let hasLine = facts.contains {
                        guard case .outboxQueued(let one) = $0 else { return false }
                        return one.target == PartitionID.audit.raw
                    }
                    guard hasLine else {
                        throw Violation(
                            "act and line, or neither",
                            "record \(record.index) of \(partition) has \(act.alias) without a line"
                        )
                    }
                }
            }
        }
        if let (act, count) = owed.filter({ $0.value != 0 }).min(by: { $0.key < $1.key }) {
            throw Violation(
                "act and line, or neither",
                "the record \(count > 0 ? "lacks the line" : "has a line too many") of \(act)"
            )
        }
    }
}
