import AuditLog
package import AuditTrail
package import Encryption
import Homeserver
import MultiRaft
import Primitives
import Projections

extension Node {
    /// Lines of the record, opened with the keys that are left.
    package func shownLines(_ range: Range<UInt64>) throws -> [ShownLine] {
        zip(range, try view().reader(.audit).auditLines(range)).map { index, leaf in
            ShownLine(leaf, at: index) { $0.openers(by: liveKey) }
        }
    }

    package func liveKey(_ id: UInt64) -> SecretKey? {
        if case .found(let key) = key(id) { key } else { nil }
    }
}
