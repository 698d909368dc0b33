import AuditLog
import Encryption
import Primitives

/// What the audit entry in a later log entry shows about the other facts of that log entry.
struct LaterAuditEntry {
    /// The user ID or `unix:NAME` of the actor, or nil if it is unknown or erased.
    private(set) var actor: ByteString?
    /// The affected account. Its name is nil if its key has been destroyed.
    private(set) var account: (name: ByteString?, keyID: UInt64)?

    /// Reads the first audit entry that the facts queue, if there is one.
    ///
    /// - Parameter generations: The IDs of the server key generations among `keys`.
    init(in facts: [Fact], keys: [UInt64: SecretKey], generations: Set<UInt64>) {
        for case .outboxQueued(let queued) in facts where queued.target == PartitionID.audit.raw {
            var reader = ByteReader(queued.message)
            guard case .auditEntryAdded(let added)? = try? Fact(from: &reader),
                let entry = AuditEntry(added.leaf)
            else { continue }
            let hasSubject = entry.sealed.contains { $0.kind == .subject }
            for part in entry.sealed where part.kind != .address {
                // A part needs the key of its month, possibly a generation, and possibly a user key.
                var needed: [UInt64] = []
                let entryKey = part.entryKey { id in
                    if !generations.contains(id) { needed.append(id) }
                    return keys[id]
                }
                let details = entryKey.flatMap { part.open(with: $0) } ?? []
                let name = details.first { $0.name == part.kind.rawValue }
                    .map { ByteString($0.value) }
                if part.kind == .actor { actor = name }
                if needed.count == 2, part.kind == .subject || !hasSubject {
                    account = (name, needed[1])
                }
            }
            return
        }
    }
}
