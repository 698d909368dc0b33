import AuditLog
package import AuditTrail
package import Encryption
import Homeserver
import MultiRaft
import Primitives
import Projections

/// Reads and decrypts the entries of the audit log.
extension Node {
    /// Returns audit entries, decrypted with the keys that have not been destroyed. Expired
    /// entries are omitted.
    package func decryptedAuditEntries(_ range: Range<UInt64>) throws -> [DecryptedAuditEntry] {
        let rows = view().reader(.audit)
        let range = range.clamped(to: try rows.expiredAuditCount()..<UInt64.max)
        return try zip(range, rows.auditEntries(range)).map { index, leaf in
            try DecryptedAuditEntry(leaf, at: index) {
                try rows.entryKeys(of: $0, at: index, by: liveKey)
            }
        }
    }

    package func liveKey(_ id: UInt64) -> SecretKey? {
        if case .found(let key) = key(id) { key } else { nil }
    }
}
