import AuditLog
import Encryption
package import Primitives
package import Projections

extension CountAuditEvents {
    package static let minute: UInt64 = 60_000
    /// The time to wait for reports after the end of a minute, in milliseconds.
    private static let gracePeriod: UInt64 = 15_000
    fileprivate static let metadataPrefix = "failures/"

    package var scopes: [ByteString] { [ByteString(Self.metadataPrefix)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard counts.allSatisfy({ decider.canEncrypt($0.draft) }) else { return .parked }
        let before = try decider.rows.pendingEventCounts()
        var pending = before
        for counted in counts {
            // The month's key is bound to the current generation in the same way as a user key.
            guard case .found(let key) = decider.userKey(counted.draft.month.details) else {
                return .parked
            }
            let event = counted.draft.event
            // The entry sums the counts of all nodes, so it names none of them.
            let details = event.details.filter { $0.name != "node" }
            let identity =
                (["\(counted.time.milliseconds)", event.action, event.outcome.rawValue]
                + [event.subject?.raw ?? "", event.address ?? ""] + details.map(\.value))
                .joined(separator: "\n")
            let mac = Cipher.hmacSHA256(key: key.secret, [2] + identity.utf8)
            let name: ByteString = "\(counted.time.milliseconds)/\(hexadecimal(mac.prefix(12)))"
            let known = pending[name]?.details.first.flatMap { UInt64($0.value) } ?? 0
            var entry = pending[name] ?? decider.auditEntries(counted.draft, at: counted.time)[0]
            entry.details = [AuditDetail("count", String(known &+ counted.count))] + details
            pending[name] = entry
        }
        var facts = try decider.closeAuditPeriods(context)
        for (name, entry) in pending.sorted(by: { $0.key < $1.key }) {
            if entry.time.adding(milliseconds: Self.minute + Self.gracePeriod) <= context.now {
                facts += try decider.admit(AuditEntryAdded(entry), context)
                facts.append(
                    .auditMetadataSet(AuditMetadataSet(Self.metadataPrefix + name.raw, []))
                )
            } else if entry != before[name] {
                facts.append(
                    .auditMetadataSet(
                        AuditMetadataSet(Self.metadataPrefix + name.raw, entry.encoded)
                    )
                )
            }
        }
        return facts.isEmpty ? .repeated(.done, after: .zero) : .append(facts, .done)
    }
}

extension StateReader {
    fileprivate func pendingEventCounts() throws -> [ByteString: AuditEntry] {
        try named(keys.auditMetadataPrefix(CountAuditEvents.metadataPrefix), as: ByteString.self)
            .reduce(into: [:]) {
                $0[$1.name] = AuditEntry($1.row.bytes)
            }
    }

    package func hasPendingEventCounts() throws -> Bool { try !pendingEventCounts().isEmpty }
}
